package swarm

import (
	"fmt"
	"path"
	"strings"
)

// SharedHostPath returns a host path that one of the two services writes and the other mounts.
// Mounting a parent or child directory also counts. Services that run on every node are ignored,
// because placement cannot affect what they share.
func (s *Service) SharedHostPath(other *Service) (string, bool) {
	if s.Name == other.Name || s.Mode.PerNode() || other.Mode.PerNode() {
		return "", false
	}
	for _, pair := range [][2]*Service{{s, other}, {other, s}} {
		for _, own := range pair[0].Task.Mounts {
			written := own.Source
			if own.Kind != MountBind || own.ReadOnly || isSystemPath(written) && !strings.HasPrefix(written, "/tmp/") {
				continue // directories under /tmp hold no persistent data, but services may exchange files there
			}
			for _, mount := range pair[1].Task.Mounts {
				if mount.Kind == MountBind && (containsPath(written, mount.Source) || containsPath(mount.Source, written)) {
					return written, true
				}
			}
		}
	}
	return "", false
}

// containsPath reports whether a path is dir or lies below it. The root directory is treated as
// containing only itself, because services mount it to monitor a node, not to exchange files.
func containsPath(dir, inner string) bool {
	return strings.HasPrefix(path.Clean(inner)+"/", path.Clean(dir)+"/")
}

// SharedHostPathWarning returns the warning for two services that share a host path but may run on
// different nodes.
func SharedHostPathWarning(service, other, hostPath string) string {
	return fmt.Sprintf("%s and %s share the host path %s, but on different nodes each sees its own directory; "+
		"use a named volume, or constrain both to one node", service, other, hostPath)
}
