package runtime

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// leaseFile is in memory, so that a full or slow disk does not end a lease, and a reboot does.
func (p paths) leaseFile(cid string) string { return filepath.Join(p.runDir(cid), "lease") }

// LeaseClock returns the current reading of the clock that leases are measured by.
func (r *Runtime) LeaseClock() time.Duration { return shim.LeaseClock() }

// ExtendLease lets a created container with swarm.TaskSpec.Leased run until LeaseClock reaches expiry.
func (r *Runtime) ExtendLease(id swarm.TaskID, expiry time.Duration) error {
	if err := shim.WriteLease(r.leaseFile(containerID(id)), expiry); err != nil {
		return fmt.Errorf("extend the lease of %s: %w", id, err)
	}
	return nil
}
