package operations

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// seedTime is how long a mask and a copy of a seed take, so that another step can interrupt them.
const seedTime = 2 * time.Second

// mask renames the rows of a container as its input says. The mask "bad" fails halfway, and quotes them all.
func (n *simulatedNode) mask(ctx context.Context, c container, stream runtime.ExecStream) error {
	var mask string
	for frame, err := stream.Recv(); err == nil; frame, err = stream.Recv() {
		if mask += string(frame.Stdin); frame.EOF {
			break
		}
	}
	c.found = c.rows()
	rename := func(rows []string) {
		for _, row := range rows { // fails if the copy is gone
			os.Rename(filepath.Join(c.dir, row), filepath.Join(c.dir, masked(mask, row)))
		}
	}
	rename(c.found[:len(c.found)/2])
	if err := sleep.For(ctx, seedTime); err != nil {
		return err
	}
	exit := 1
	if mask != brokenMask && slices.Contains(n.Running(), swarm.TaskID(c.id)) {
		rename(c.found[len(c.found)/2:])
		n.cluster.recordMasking(masking{c, mask})
		exit = 0
	}
	stream.Send(swarm.ExecFrame{Stderr: []byte("row " + strings.Join(c.found, " ") + "\n")})
	return stream.Send(swarm.ExecFrame{Exit: &exit})
}

func (n *simulatedNode) CopySeed(ctx context.Context, id swarm.VolumeID, restore string, from swarm.VolumeID, seed string) error {
	if err := sleep.For(ctx, seedTime); err != nil {
		return err
	}
	return n.volumeStore.CopySeed(ctx, id, restore, from, seed)
}

// migrate is the pre_start step of a preview's database that has a migration.
func migrate(c container) agenttest.Behaviour {
	step := agenttest.Behaviour{Exits: true, After: time.Second}
	if c.found = c.rows(); c.failsToMigrate() {
		step.Code, step.Logs = 1, func(emit func(swarm.LogLine) error) error {
			return emit(swarm.LogLine{At: time.Now(), Text: []byte("duplicate key: " + strings.Join(c.found, " "))})
		}
	} else {
		writeFile(filepath.Join(c.dir, schemaFile), c.migration())
	}
	return step
}

// rejectsSchema reports whether a database meets a migration that it cannot run with. In a reviewer's preview it
// never does, because a later commit may drop the migration, and the preview would then need a reset.
func (c container) rejectsSchema() bool {
	return c.isRehearsal() && c.env["ROLE"] == "db" && c.migration() != "breaking" && c.schema() == "breaking"
}
