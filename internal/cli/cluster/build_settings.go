package cluster

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

func addBuildFlags(f *pflag.FlagSet) {
	f.String("build-cpus", "", "number of CPUs that an image build may use, such as 1.5; '' for all CPUs but one")
	f.String("build-memory", "", "memory limit of a build, such as 4g; '' for half of the node's memory")
	f.String("build-pids", "", "maximum number of processes and threads in a build; '' for 4096")
	f.String("build-disk", "", "disk space that a build may use in addition to its cache; '' for 20g")
	f.String("build-write-rate", "", "bytes per second that a build may write while services commit to the node's disk; '' for 8m")
	f.String("build-timeout", "", "maximum `duration` of a build; '' for 30m")
	f.String("build-cache", "", "maximum size of the build cache on each node; '' for 10g")
	f.String("build-nodes", "", "label that selects the nodes that build images, NAME or NAME=VALUE; '' for all nodes")
	f.StringSlice("build-allow", nil, "private IPv4 addresses or CIDRs that builds may connect to, such as a package mirror; empty for none")
}

func buildLimitsOf(s control.BuildSettings) string {
	if s.BuildTimeout == "" { // an older manager
		return "-"
	}
	cpus, memory := "idle", "half of the node's"
	if s.BuildCPUs > 0 {
		cpus = fmt.Sprint(s.BuildCPUs)
	}
	if s.BuildMemory > 0 {
		memory = bytesize.Text(s.BuildMemory)
	}
	limits := fmt.Sprintf("%s CPUs, %s memory, %d processes, %s disk, %s cache, %s",
		cpus, memory, s.BuildPids, bytesize.Text(s.BuildDisk), bytesize.Text(s.BuildCache), s.BuildTimeout)
	if s.BuildWriteRate > 0 {
		limits += ", " + bytesize.Text(s.BuildWriteRate) + "/s on a busy disk"
	}
	return limits
}

func buildAccessOf(s control.BuildSettings) string {
	return strings.Join(append([]string{"public addresses"}, s.BuildAllow...), ", ")
}
