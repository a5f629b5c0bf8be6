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

// paths says where this daemon has its containers' files, sockets, control groups
// and records, apart from those of other daemons.
type paths struct{ config Config }

// namespaced makes containerd look for the records of this daemon alone.
func (p paths) namespaced(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, p.config.Namespace)
}

// runcRoot is where OCI runtimes keep their records, apart from other daemons'.
func (p paths) runcRoot() string {
	return filepath.Join(p.config.RunDir, "runc", p.config.Namespace)
}

// dir is what a container has on the disk: its log, its records, its anonymous
// volumes.
func (p paths) dir(id string) string { return filepath.Join(p.config.Dir, "tasks", id) }

// runDir is what a container has until the next reboot: its files, /etc,
// subpaths.
func (p paths) runDir(id string) string { return filepath.Join(p.config.RunDir, "tasks", id) }

func (p paths) logDir(id string) string { return shim.LogDir(p.dir(id)) }

// socketDir holds the shims' sockets. Their paths must be short.
func (p paths) socketDir() string { return filepath.Join(p.config.RunDir, "s") }

// relaySocket is what a container has as swarm.DockerAPI, in a folder of its own: any user
// of the container may use it, and of the node root alone.
func (p paths) relaySocket(cid string) string {
	return filepath.Join(p.config.RunDir, "relays", filepath.Base(p.socket(cid)))
}

// relay tells a shim to serve that socket, if the container mounts it.
func (p paths) relay(b *blueprint) shim.Relay {
	if !slices.ContainsFunc(b.Spec.Mounts, func(m swarm.Mount) bool { return m.Source == swarm.DockerAPI }) {
		return shim.Relay{}
	}
	return shim.Relay{Socket: p.relaySocket(b.id), Daemon: filepath.Join(p.config.RunDir, filepath.Base(swarm.DockerAPI)), Name: string(b.Service.Stack())}
}

func (p paths) socket(cid string) string {
	sum := sha256.Sum256([]byte(cid))
	return filepath.Join(p.socketDir(), hex.EncodeToString(sum[:8]))
}
