package runtime

import (
	"os"

	"github.com/containerd/containerd/v2/pkg/sys"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
)

// rlimits maps the names of ulimits to their resources.
var rlimits = map[string]int{
	"RLIMIT_AS": unix.RLIMIT_AS, "RLIMIT_CORE": unix.RLIMIT_CORE, "RLIMIT_CPU": unix.RLIMIT_CPU,
	"RLIMIT_DATA": unix.RLIMIT_DATA, "RLIMIT_FSIZE": unix.RLIMIT_FSIZE, "RLIMIT_LOCKS": unix.RLIMIT_LOCKS,
	"RLIMIT_MEMLOCK": unix.RLIMIT_MEMLOCK, "RLIMIT_MSGQUEUE": unix.RLIMIT_MSGQUEUE, "RLIMIT_NICE": unix.RLIMIT_NICE,
	"RLIMIT_NOFILE": unix.RLIMIT_NOFILE, "RLIMIT_NPROC": unix.RLIMIT_NPROC, "RLIMIT_RSS": unix.RLIMIT_RSS,
	"RLIMIT_RTPRIO": unix.RLIMIT_RTPRIO, "RLIMIT_RTTIME": unix.RLIMIT_RTTIME,
	"RLIMIT_SIGPENDING": unix.RLIMIT_SIGPENDING, "RLIMIT_STACK": unix.RLIMIT_STACK,
}

// adaptToHost removes the settings that this host cannot apply, because the OCI runtime would refuse the
// container. Docker discards such limits too. The node reports both causes as conditions.
func adaptToHost(s *specs.Spec) {
	dropLimits(s.Linux.Resources, hostfeatures.MissingControllers())
	if hostfeatures.Unprivileged() {
		adaptToUserNamespace(s)
	}
}

func dropLimits(r *specs.LinuxResources, missingControllers []string) {
	for _, controller := range missingControllers {
		switch {
		case controller == hostfeatures.Memory:
			r.Memory = nil
		case controller == hostfeatures.Pids:
			r.Pids = nil
		case controller == hostfeatures.IO:
			r.BlockIO = nil
		case r.CPU == nil:
		case controller == hostfeatures.CPU:
			r.CPU.Quota, r.CPU.Period, r.CPU.Shares = nil, nil, nil
		case controller == hostfeatures.CPUSet:
			r.CPU.Cpus = ""
		}
	}
	if r.CPU != nil && *r.CPU == (specs.LinuxCPU{}) { // crun enables the controller for an empty section too
		r.CPU = nil
	}
}

// adaptToUserNamespace keeps a container within what the daemon itself was granted.
func adaptToUserNamespace(s *specs.Spec) {
	s.Linux.Resources.Devices = nil // only the real root may set device rules, or create the devices that they deny
	if own, err := sys.GetOOMScoreAdj(os.Getpid()); err == nil {
		s.Process.OOMScoreAdj = new(max(*s.Process.OOMScoreAdj, own))
	}
	for i := range s.Process.Rlimits {
		limit := &s.Process.Rlimits[i]
		var own unix.Rlimit
		if unix.Getrlimit(rlimits[limit.Type], &own) == nil {
			limit.Soft, limit.Hard = min(limit.Soft, own.Max), min(limit.Hard, own.Max)
		}
	}
}
