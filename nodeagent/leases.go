package nodeagent

import (
	"context"
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// A task that writes to a volume with automatic failover runs only while it has a lease from the
// leader. The agent renews leases, and the runtime kills a container whose lease has expired.

const (
	leaseRenewInterval = 2 * time.Second
	leaseRetryInterval = 250 * time.Millisecond
	leaseTimeout       = swarm.LeaseDuration / 3 // for one request
	leaseKillTime      = time.Second             // the container must have been killed by the time that the lease ends
)

// keepLeases renews the leases of this node's containers until ctx is done.
func (a *Agent) keepLeases(ctx context.Context) error {
	enforcer := a.runtime.leases
	if enforcer == nil {
		return nil
	}
	for failing := false; ; {
		held, err := a.renewLeases(ctx, enforcer)
		if err != nil && !failing && ctx.Err() == nil {
			a.log.Warn("failed to renew leases; services with automatic failover stop when they expire", "err", err)
		}
		var next <-chan time.Time
		if failing = err != nil; failing {
			next = time.After(leaseRetryInterval)
		} else if held {
			next = time.After(leaseRenewInterval)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.leaseWanted:
		case <-next:
		}
	}
}

// renewLeases sends one request for all containers that need a lease, and reports whether there are any.
func (a *Agent) renewLeases(ctx context.Context, enforcer leaseEnforcer) (needed bool, err error) {
	var request wire.LeaseRequest
	workers := make(map[swarm.TaskID]*worker)
	for _, w := range a.everyone() {
		if w.needsLease() {
			request.Tasks, workers[w.id] = append(request.Tasks, w.id), w
		}
	}
	if len(workers) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	return true, a.link.use(ctx, func(client *wire.Client, session string) error {
		request.Session = session
		expiry := enforcer.LeaseClock() + swarm.LeaseDuration - leaseKillTime // counted from before the leader gets the request
		response, err := client.RenewLeases(ctx, request)
		for _, id := range response.Granted {
			if w := workers[id]; w != nil {
				err = errors.Join(err, w.extendLease(enforcer, expiry))
			}
		}
		return err
	})
}

func (w *worker) needsLease() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.spec != nil && w.spec.Leased && (w.seen.Container == converge.Running || w.acting == converge.Start)
}

func (w *worker) extendLease(enforcer leaseEnforcer, expiry time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.Container != converge.Created && w.seen.Container != converge.Running {
		return nil
	}
	err := enforcer.ExtendLease(w.id, expiry)
	if err == nil {
		w.lease = expiry
	}
	return err
}

// awaitLease blocks until a leased task has enough of a lease left to start.
func (w *worker) awaitLease(ctx context.Context) error {
	if !w.needsLease() {
		return nil
	}
	enforcer := w.agent.runtime.leases
	if enforcer == nil {
		return errUnsupported
	}
	poke(w.agent.leaseWanted)
	for began, reported := time.Now(), false; ; {
		w.mu.Lock()
		left := w.lease - enforcer.LeaseClock()
		w.mu.Unlock()
		if left > swarm.LeaseDuration/2 {
			return nil
		}
		if !reported && time.Since(began) > leaseRenewInterval {
			reported = true
			w.reportWaiting("is waiting for a lease from the leader, which automatic failover requires")
		}
		if err := sleep.For(ctx, startPollInterval); err != nil {
			return err
		}
	}
}

// reviveFenced prepares a new container for a task whose lease expired, as after a reboot. The task
// did nothing wrong, so its restart policy does not apply. The caller must hold w.mu.
func (w *worker) reviveFenced() {
	w.agent.log.Warn("the container was killed because its lease expired", "task", w.id)
	if seen, again := w.seen.Revived(w.want); again && w.acting != converge.Start {
		seen.Fetched, seen.Attached = false, false
		w.seen, w.lease = seen, 0
	}
}
