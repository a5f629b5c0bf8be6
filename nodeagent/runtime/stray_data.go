package runtime

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/straydata"
	"github.com/gitswarm/gitswarm/swarm"
)

// StrayData looks for data that a running container has written outside its named volumes, whose mount targets
// are given.
func (r *Runtime) StrayData(ctx context.Context, id swarm.TaskID, named []string) (swarm.StrayData, error) {
	l, err := r.alive(id)
	if err != nil {
		return swarm.StrayData{}, err
	}
	spec, err := l.container.Spec(r.namespaced(ctx))
	if err != nil {
		return swarm.StrayData{}, fmt.Errorf("read OCI spec: %w", err)
	}
	var roots []*os.Root // no link leads out of these
	defer func() {
		for _, root := range roots {
			_ = root.Close() // it was only read
		}
	}()
	open := func(dir string) fs.FS {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return nil
		}
		roots = append(roots, root)
		return root.FS()
	}

	c := straydata.Container{
		Root: open(fmt.Sprintf("/proc/%d/root", l.task.Pid())), Named: map[string]fs.FS{},
		Started: r.startedAt(containerID(id)).Add(-time.Second), // file times come from a coarser clock
	}
	for _, m := range spec.Mounts {
		target := path.Clean(m.Destination)
		if c.Mounts = append(c.Mounts, target); !slices.Contains(named, target) {
			continue
		}
		if c.Named[target] = open(m.Source); c.Named[target] == nil {
			return swarm.StrayData{}, fmt.Errorf("the volume at %s is not a readable directory", target)
		}
	}
	for _, variable := range spec.Process.Env {
		if value, found := strings.CutPrefix(variable, "PGDATA="); found {
			c.PGData = value
		}
	}
	return straydata.Find(c), nil
}
