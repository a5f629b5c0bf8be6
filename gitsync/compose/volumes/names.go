package volumes

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Names turns anonymous volumes into named volumes of the stack, where a key that refers to a volume or existing
// data requires that. The others become implicit volumes in the cluster; see swarm.Implicit.
type Names struct {
	Taken map[string]bool // names used by the stack's other volumes
	Given []swarm.Volume

	// Wanted reports whether a volume of the service gets the name. If it is nil, all volumes do.
	Wanted func(service, name string) bool
}

// Rebuilt reports whether a mount target in the container is a build output directory.
func Rebuilt(target string) bool { return swarm.IsBuildOutput(target) }

// Give assigns names to a service's anonymous volumes. If the service has several replicas, its
// volumes stay anonymous, because each replica has its own.
func (n *Names) Give(service swarm.Service, mounts []swarm.Mount) {
	for i, mount := range mounts {
		if !mount.Anonymous() || mount.ReadOnly || service.Mode.Job() || Rebuilt(mount.Target) {
			continue
		}
		name := service.Name + "-" + Named(mount.Target)
		if n.Taken[name] {
			name += "-" + Mark(service.Name+mount.Target)
		}
		if service.Replicas <= 1 || service.Mode.PerNode() {
			n.Taken[name] = true // even if it is not wanted, so that the other names do not depend on that
			if n.Wanted == nil || n.Wanted(service.Name, name) {
				n.Given = append(n.Given, swarm.Volume{Name: name})
				mounts[i].Source = name
			}
		}
	}
}

// Named converts a path to a valid volume name.
func Named(relative string) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '.' || r == '-' {
			return r
		}
		return '-'
	}, strings.TrimLeft(relative, "./"))
	return strings.Trim(name, "-.")
}

// Mark returns a short hash that disambiguates paths that map to the same name.
func Mark(relative string) string {
	sum := sha256.Sum256([]byte(relative))
	return hex.EncodeToString(sum[:3])
}
