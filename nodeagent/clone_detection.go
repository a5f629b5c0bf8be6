package nodeagent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// Clone detection. A machine cloned from a node's disk has the same private key as the original. If
// either machine renews the certificate, the other is locked out. A machine may therefore renew
// only after the managers have accepted it as the real node.

// probationPeriod returns how long a session must last to prove that this machine is not a clone.
// The managers reject a clone before the period ends. With the default heartbeat interval, the
// period is much shorter than any certificate lifetime. With the maximum interval, it lasts a
// single heartbeat.
func probationPeriod(heartbeat time.Duration) time.Duration { return min(10*heartbeat, time.Minute) }

// identity distinguishes this machine from clones that have the same node ID.
type identity struct {
	path string // marker file that exists while this machine is considered a clone
	boot string // path of a file that lasts until reboot and is not cloned with the disk; may be empty

	mu           sync.Mutex
	instance     string    // random ID for this boot; a clone keeps its ID across reboots so that managers recognize it
	cloned       bool      // the managers rejected this machine as a clone
	probationEnd time.Time // when the session's probation ends; zero without a session
}

func (i *identity) open() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	marker, err := readIfExists(i.path)
	if err != nil {
		return err
	}
	i.cloned = len(marker) > 0
	if i.boot == "" {
		i.instance = cmp.Or(string(marker), rand.Text())
		return nil
	}
	bootInstance, err := readIfExists(i.boot)
	if err != nil {
		return err
	}
	i.instance = cmp.Or(string(marker), string(bootInstance), rand.Text())
	if i.instance == string(bootInstance) {
		return nil
	}
	return atomicfile.WriteFile(i.boot, []byte(i.instance))
}

// readIfExists is like os.ReadFile but returns nil, nil if the file does not exist.
func readIfExists(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// markCloned persistently records that another machine is the real node.
func (i *identity) markCloned() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.cloned {
		return nil
	}
	i.cloned = true
	return atomicfile.WriteFile(i.path, []byte(i.instance))
}

// clearCloned records that the managers accept this machine as the node.
func (i *identity) clearCloned() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.cloned {
		return nil
	}
	i.cloned = false
	return os.Remove(i.path)
}

// setProbationEnd sets when the current session's probation ends. The zero time means that there is
// no session.
func (i *identity) setProbationEnd(probationEnd time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.probationEnd = probationEnd
}

// mayRenew reports whether the certificate may be renewed now. Renewal normally waits for the
// session's probation period to end, with two exceptions. If the certificate is invalid, no session
// can be opened at all. If a manager requested the renewal, that manager has already vetted the
// session.
func (i *identity) mayRenew(valid, requested bool) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.cloned:
		return false
	case !valid:
		return true
	}
	return !i.probationEnd.IsZero() && (requested || !time.Now().Before(i.probationEnd))
}

// awaitProbation waits for the session's probation period and then clears the clone marker.
func (a *Agent) awaitProbation(ctx context.Context, period time.Duration) error {
	if err := sleep.For(ctx, period); err != nil {
		return err
	}
	if err := a.identity.clearCloned(); err != nil {
		a.log.Error("failed to remove the cloned-node marker", "err", err)
	}
	return nil
}

// recordCloneRejection marks this machine as a clone if the session ended because the managers
// identified it as a clone.
func (a *Agent) recordCloneRejection(sessionErr error) {
	if !wire.Copied(sessionErr) {
		return
	}
	if err := a.identity.markCloned(); err != nil {
		a.log.Error("failed to write the cloned-node marker", "err", err)
	}
}

// awaitRenewal blocks until the certificate may be renewed.
func (a *Agent) awaitRenewal(ctx context.Context, requested bool) error {
	for !a.identity.mayRenew(a.config.Valid == nil || a.config.Valid(), requested) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.renew:
			requested = true
		case <-time.After(renewFirst):
		}
	}
	return nil
}

func (a *Agent) describe() swarm.NodeDescription {
	description := a.config.Describe()
	description.HostPorts, description.Unserved = a.hostPorts.get(), a.served.get()
	description.FailingRoutes, description.HostFindings = a.routeHealth.Failing(), a.hostFindings()
	description.Volumes, description.Restarting = a.volumeReport(), a.restarting.Load()
	description.Halted, description.Health.ClockOffset = a.halted.Load(), a.link.clock.get()
	description.Health.Largest = a.disk.reported()
	a.identity.mu.Lock()
	defer a.identity.mu.Unlock()
	description.Instance = a.identity.instance
	return description
}
