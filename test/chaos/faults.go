package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// restartDelay is RestartSec of the systemd unit.
const restartDelay = time.Second

// A node is a lab host plus the state shared by faults and operations.
type node struct {
	*lab.Host
	device string // device of the data directory

	processes sync.Mutex // held by a fault that stops its processes, and by supervise
	disk      sync.Mutex // held while the disk is full
	draining  sync.Mutex // held by a drain
	drained   atomic.Bool

	intactBlobs sync.Map // modification time of the file that was verified, by digest
}

// supervise restarts the daemon when it exits, as systemd would.
func (r *run) supervise(ctx context.Context, n *node) {
	for sleep.For(ctx, restartDelay) == nil {
		n.processes.Lock()
		if n.Booted() && !n.On() && ctx.Err() == nil {
			r.logf("%s: the daemon has exited and is restarted: %s", n.Name, lastLine(n.Log(1000)))
			r.disturb()
			r.startDaemon(ctx, n)
		}
		n.processes.Unlock()
	}
}

// startDaemon starts the daemon of n. A failure, such as on a full disk, is only logged, because
// supervise retries.
func (r *run) startDaemon(ctx context.Context, n *node) {
	if err := n.StartDaemon(ctx); err != nil && ctx.Err() == nil {
		r.logf("%s: %v", n.Name, err)
	}
}

// inject injects a fault and returns when it has ended.
func (r *run) inject(ctx context.Context, e event) error {
	switch e.kind {
	case faultRebootAll:
		errs := make([]error, len(r.nodes))
		var wg sync.WaitGroup
		for i, n := range r.nodes {
			nodeEvent := e
			nodeEvent.duration += time.Duration(e.variant>>(2*i)&3) * time.Second // nodes come back in random order
			wg.Go(func() { errs[i] = r.stopProcesses(ctx, nodeEvent, n) })
		}
		wg.Wait()
		return errors.Join(errs...)
	case faultRegistry:
		return r.hold(ctx, e, "the registry", func() (func() error, error) { return r.cluster.BlockRegistry(e.variant%2 == 0) })
	case faultGit:
		return r.hold(ctx, e, "the git server", func() (func() error, error) { return r.cluster.BlockGit(e.variant%2 == 0) })
	}

	n := r.target(ctx, e)
	switch e.kind {
	case faultPartition, faultCutLink:
		left, right := r.sides(e, n)
		return r.hold(ctx, e, fmt.Sprint(names(left), " | ", names(right)), func() (func() error, error) { return r.cluster.Partition(left, right) })
	case faultFullDisk:
		n.disk.Lock()
		defer n.disk.Unlock()
		return r.hold(ctx, e, n.Name, n.FillDisk)
	}
	return r.stopProcesses(ctx, e, n)
}

// sides returns the two sides of a network fault. A cut link separates n from one other node. A
// partition separates n, and sometimes a second node, from the rest.
func (r *run) sides(e event, n *node) (left, right []*lab.Host) {
	other := r.other(n, e.variant).Host
	left = []*lab.Host{n.Host}
	if e.kind == faultCutLink {
		return left, []*lab.Host{other}
	}
	if len(r.nodes) > 2 && e.variant>>10&1 == 1 {
		left = append(left, other)
	}
	return left, slices.DeleteFunc(slices.Clone(r.cluster.Hosts), func(h *lab.Host) bool { return slices.Contains(left, h) })
}

func names(hosts []*lab.Host) (list []string) {
	for _, h := range hosts {
		list = append(list, h.Name)
	}
	return list
}

// stopProcesses injects a fault that stops a node's processes. Such faults are serialized per node.
func (r *run) stopProcesses(ctx context.Context, e event, n *node) error {
	n.processes.Lock()
	defer n.processes.Unlock()
	if !n.On() && (e.kind == faultPause || e.kind == faultKill) {
		r.logf("skipping %s of %s: daemon is not running", e.kind, n.Name)
		return nil
	}
	return r.hold(ctx, e, n.Name, func() (end func() error, err error) {
		switch e.kind {
		case faultPause:
			return func() error { n.Resume(); return nil }, n.Pause(ctx)
		case faultFreeze:
			return n.Freeze(ctx)
		case faultKill:
			n.Kill()
			return func() error { r.startDaemon(ctx, n); return nil }, nil
		case faultClockJump:
			// The offset is never negative, which the kernel rejects on a freshly booted machine.
			// The clocks jump back when a later reboot removes the offset.
			n.ClockOffset = time.Duration(1+e.variant) * time.Minute
		default:
			n.ClockOffset = 0
		}
		return func() error { return r.boot(ctx, n) }, n.Crash()
	})
}

func (r *run) boot(ctx context.Context, n *node) error {
	if err := n.Boot(); err != nil {
		return err
	}
	if err := n.MountBinaries(ctx); err != nil {
		return err
	}
	r.startDaemon(ctx, n)
	return nil
}

// hold begins a fault, waits for its duration and ends it.
func (r *run) hold(ctx context.Context, e event, subject string, begin func() (end func() error, err error)) error {
	r.disturb()
	r.logf("FAULT %s of %s for %s", e.kind, subject, e.duration)
	end, err := begin()
	if err != nil {
		return err
	}
	r.disturb()
	_ = sleep.For(ctx, e.duration) // an interrupted run ends its faults too
	r.logf("end of %s of %s", e.kind, subject)
	return end()
}

// disturb restarts the grace period that `gitswarm status` has to detect a broken path.
func (r *run) disturb() { r.lastDisturbance.Store(new(time.Now())) }

// target returns the node that currently has the event's role.
func (r *run) target(ctx context.Context, e event) *node {
	var list []struct {
		Hostname string
		Leader   bool
	}
	switch {
	case len(r.nodes) == 1:
	case e.role == databaseNode:
		r.manager().query(ctx, &list, "ps", databaseStack)
	case e.role == leaderNode:
		r.manager().query(ctx, &list, "node", "ls")
	}
	for _, item := range list {
		for _, n := range r.nodes {
			if n.Name == item.Hostname && (e.role == databaseNode || item.Leader) {
				return n
			}
		}
	}
	return r.nodes[e.node]
}

// other returns a node other than n, selected by variant.
func (r *run) other(n *node, variant int) *node {
	return r.nodes[(slices.Index(r.nodes, n)+1+variant%(len(r.nodes)-1))%len(r.nodes)]
}
