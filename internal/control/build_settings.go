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

// BuildSettings are the limits of image builds, with defaults filled in.
type BuildSettings struct {
	BuildCPUs    float64  `json:"buildCpus,omitempty" doc:"omitted if a build may use all idle CPUs"`
	BuildMemory  int64    `json:"buildMemory,omitempty" doc:"bytes; omitted if a build may use half of the node's memory"`
	BuildPids    int64    `json:"buildPids,omitempty" doc:"processes and threads"`
	BuildDisk    int64    `json:"buildDisk,omitempty" doc:"bytes that one build may write"`
	BuildTimeout string   `json:"buildTimeout,omitempty"`
	BuildCache   int64    `json:"buildCache,omitempty" doc:"bytes of build cache per node"`
	BuildNodes   string   `json:"buildNodes,omitempty" doc:"label that selects the nodes that build; defaults to all nodes"`
	BuildAllow   []string `json:"buildAllow,omitempty" doc:"private CIDRs that builds may connect to"`

	BuildWriteRate int64 `json:"buildWriteRate,omitempty" doc:"bytes per second that a build may write while the node's disk is busy"`
}
