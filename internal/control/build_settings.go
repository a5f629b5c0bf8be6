package control

import (
	"cmp"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// BuildChange changes the build settings whose fields are not nil.
type BuildChange struct {
	NanoCPUs, Memory, Pids, Disk, Cache, WriteRate *int64

	Timeout *time.Duration
	Nodes   *string
	Allow   *[]string
}

// Apply returns the changed settings.
func (c BuildChange) Apply(s swarm.BuildSettings) swarm.BuildSettings {
	return swarm.BuildSettings{
		NanoCPUs: *cmp.Or(c.NanoCPUs, &s.NanoCPUs), Memory: *cmp.Or(c.Memory, &s.Memory), Pids: *cmp.Or(c.Pids, &s.Pids),
		Disk: *cmp.Or(c.Disk, &s.Disk), Cache: *cmp.Or(c.Cache, &s.Cache), Timeout: *cmp.Or(c.Timeout, &s.Timeout),
		Nodes: *cmp.Or(c.Nodes, &s.Nodes), Allow: *cmp.Or(c.Allow, &s.Allow), WriteRate: *cmp.Or(c.WriteRate, &s.WriteRate),
	}
}
