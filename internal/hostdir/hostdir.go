// Package hostdir records which host directories hold data, and on which node. A claim outlives the tasks,
// the service and the stack that made it, as the files do.
//
// The package is pure. Nodes look at the directories themselves, see nodeagent/internal/hostwatch.
package hostdir

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// The contents of these directories are not data, on the node and in a container respectively.
var (
	systemSources = []string{
		"/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/usr", "/var/cache", "/var/lock", "/var/log", "/var/run",
	}
	scratchTargets = []string{"/dev", "/run", "/tmp", "/var/cache", "/var/lock", "/var/log", "/var/run", "/var/tmp"}
)

// Watched reports whether a node holds a task back if the mount's directory has lost its files. dataPaths
// is swarm.Service.DataPaths. A working tree is left to its developer.
func Watched(m swarm.Mount, dataPaths []string) bool {
	if m.Kind != swarm.MountBind || m.ReadOnly || m.WorkTree {
		return false
	}
	isSystem := m.Source == "/" || m.Source == swarm.DockerAPI || inAny(m.Source, systemSources)
	isFile := path.Ext(m.Source) != "" && path.Ext(m.Target) != ""
	return slices.Contains(dataPaths, m.Target) || !isSystem && !isFile && !inAny(m.Target, scratchTargets)
}

func inAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", dir+"/") })
}

// Mounts returns the mounts for which a service's tasks make claims.
func Mounts(service *swarm.Service) (mounts []swarm.Mount) {
	if !slices.ContainsFunc(service.Task.Mounts, isBind) {
		return nil
	}
	declared := Declared(service)
	for _, m := range service.Task.Mounts {
		if Watched(m, declared) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// Path returns the Claim.Path of a mount.
func Path(m swarm.Mount) string { return path.Clean(m.Source) }

// Bit returns the bit of swarm.TaskStatus.EmptyMounts for the mount at a target, or 0 if it has none.
func Bit(spec *swarm.TaskSpec, target string) uint64 {
	at := slices.IndexFunc(spec.Mounts, func(m swarm.Mount) bool { return m.Target == target })
	if at < 0 {
		return 0
	}
	return 1 << at
}
