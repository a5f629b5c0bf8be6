package runtime

import (
	"fmt"
	"path/filepath"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// KVSocket is the socket in the run directory to which shims relay requests for the key-value store.
const KVSocket = "kv.sock"

// kvRelay returns the shim's configuration for the key-value API, or the zero value if the container
// does not use it. The API is never opened in a namespace that the container shares, because it would
// give this task's identity to others.
func (p paths) kvRelay(b *blueprint) shim.KV {
	if !b.Spec.KV || b.Spec.HostNet || b.Spec.NetworkOf != "" {
		return shim.KV{}
	}
	return shim.KV{
		NetNS: b.NetNS, Address: fmt.Sprintf("%s:%d", swarm.KVAddress, swarm.KVPort),
		Daemon: filepath.Join(p.config.RunDir, KVSocket), Task: string(b.ID),
	}
}
