package volumebackup

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsealed returns a task spec with its secret part. In a stored stack, the command and the
// environment of a service that uses a stored or encrypted value are placeholders.
func (t *term) unsealed(ctx context.Context, spec swarm.TaskSpec) (swarm.TaskSpec, error) {
	ref, sealed := secretspec.Ref(&spec)
	if !sealed {
		return spec, nil
	}
	secret, err := t.Blobs.Get(ctx, ref)
	if err != nil {
		return spec, fmt.Errorf("read the service's secret values: %w", err)
	}
	spec.Mounts = slices.Clone(spec.Mounts)
	err = secretspec.Join(&spec, secret)
	return spec, err
}

// databaseEnv returns the variables for the built-in commands of a database type, which may be empty.
func (t *term) databaseEnv(ctx context.Context, kind swarm.DatabaseType, spec swarm.TaskSpec) ([]string, error) {
	if kind == "" {
		return nil, nil
	}
	spec, err := t.unsealed(ctx, spec)
	return dbdump.Env(kind, spec), err
}

// dumpWarning returns what a built-in dump leaves out. The dump is better than none, so a check
// that fails does not fail it.
func (t *term) dumpWarning(ctx context.Context, kind swarm.DatabaseType, dump swarm.ExecRequest) string {
	if dump.Args = dbdump.Check(kind); dump.Args == nil || !t.Store.Speaks(swarm.EpochLevel) {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	dump.Whole = false // this output is a message, which the node redacts
	output := lastLine{limit: 1000}
	if err := t.Nodes.Command(ctx, dump, nil, &output); err != nil {
		t.Log.Warn("failed to check what a dump covers", "task", dump.Task, "err", err)
		return ""
	}
	return output.String()
}
