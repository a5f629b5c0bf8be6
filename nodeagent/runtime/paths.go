package runtime

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/v2/pkg/namespaces"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// paths computes the locations of this daemon's container files, sockets, cgroups and state. Each
// daemon on a host uses separate locations.
type paths struct{ config Config }

// namespaced returns a context scoped to this daemon's containerd namespace.
func (p paths) namespaced(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, p.config.Namespace)
}

// runcRoot returns this daemon's state directory for OCI runtimes.
func (p paths) runcRoot() string {
	return filepath.Join(p.config.RunDir, "runc", p.config.Namespace)
}

// dir returns a container's persistent directory, which holds its log, its state files and the
// anonymous volumes that end with it.
func (p paths) dir(id string) string { return filepath.Join(p.config.Dir, "tasks", id) }

// runDir returns a container's runtime directory, which lasts until the next reboot. It holds the
// container's configs, secrets, /etc files and subpath mounts.
func (p paths) runDir(id string) string { return filepath.Join(p.config.RunDir, "tasks", id) }

func (p paths) logDir(id string) string { return shim.LogDir(p.dir(id)) }

// socketDir returns the directory for shim sockets. The name is short because socket paths are
// limited in length.
func (p paths) socketDir() string { return filepath.Join(p.config.RunDir, "s") }

// relaySocket returns the path of the socket that a container mounts as swarm.DockerAPI. The socket
// is open to all users so that any user in the container can connect. On the node, it is protected
// by a separate directory that only root can access.
func (p paths) relaySocket(cid string) string {
	return filepath.Join(p.config.RunDir, "relays", filepath.Base(p.socket(cid)))
}

// relay returns the shim's configuration for relaySocket, or the zero value if the container does
// not mount it.
func (p paths) relay(b *blueprint) shim.Relay {
	if !slices.ContainsFunc(b.Spec.Mounts, func(m swarm.Mount) bool { return m.Source == swarm.DockerAPI }) {
		return shim.Relay{}
	}
	return shim.Relay{Socket: p.relaySocket(b.id), Daemon: filepath.Join(p.config.RunDir, filepath.Base(swarm.DockerAPI)), Name: string(b.Service)}
}

func (p paths) socket(cid string) string {
	sum := sha256.Sum256([]byte(cid))
	return filepath.Join(p.socketDir(), hex.EncodeToString(sum[:8]))
}
