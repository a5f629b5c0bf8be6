package daemon

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// keepManager runs a manager while this machine is one.
func (d *daemon) keepManager(ctx context.Context) error {
	return follow(ctx, d, keyOfManager, func(ctx context.Context, now membership) error {
		if !managerNeedOf(now).yes || !d.occupy(now) {
			<-ctx.Done()
			return nil
		}
		defer d.vacate()
		m := d.startManager(ctx, now)
		if m == nil {
			return nil
		}
		d.setManager(m, nil)
		d.socket.Replace(m.api)
		defer func() { d.socket.Replace(d.nonManagerAPI()) }()
		ctx, stop := context.WithCancel(ctx)
		var beside sync.WaitGroup
		defer beside.Wait()
		defer stop()
		beside.Go(func() {
			awaitExpiry(ctx, now.self)
			stop() // it begins anew, with a new one
		})
		return m.run(ctx, func(context.Context) []string { return d.managers(now) })
	})
}

// managerKey is what a running manager depends on: when it changes, keepManager starts
// another one.
type managerKey struct {
	managerNeed
	advertise string // raft knows its own address from its start on
}

func keyOfManager(m membership) managerKey { return managerKey{managerNeedOf(m), m.place.Advertise} }

// How long to wait after a manager that did not start: twice as long each time, since
// it may have read its whole log from a disk that is dying.
const (
	startAgain    = 5 * time.Second
	startAgainMax = 5 * time.Minute
)

// startManager opens the manager, however often that takes, or returns nil once
// ctx ends. A log that is damaged or a full disk must not end the daemon: the
// agent needs neither, and has the other managers.
func (d *daemon) startManager(ctx context.Context, now membership) *runningManager {
	said := ""
	for attempt := 0; ; attempt++ {
		if err := d.reissue(now); err != nil {
			d.config.Log.Warn("failed to renew certificate; another manager may renew it", "err", err)
		}
		m, err := d.openManager(ctx, now)
		if err == nil {
			return m
		}
		if err.Error() != said {
			said = err.Error()
			d.config.Log.Error("failed to start manager; retrying while the agent keeps running", "err", err)
			d.setManager(nil, err)
		}
		if sleep.For(ctx, backoff.Delay(startAgain, startAgainMax, attempt)) != nil {
			return nil
		}
	}
}

// occupy says that a manager uses what this machine keeps as one: see
// awaitNoManager. It reports false if the machine has become something else.
func (d *daemon) occupy(now membership) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	is := managerNeedOf(d.now)
	d.occupied = is.yes && is == managerNeedOf(now)
	return d.occupied
}

// vacate is the inverse of occupy.
func (d *daemon) vacate() {
	d.mu.Lock()
	d.occupied = false
	d.mu.Unlock()
	d.setManager(nil, nil)
}

// manager is the one that runs here, or nil.
func (d *daemon) manager() *runningManager {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.running
}

// setManager notes the manager that runs, or why none does.
func (d *daemon) setManager(m *runningManager, stuck error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running, d.stuck = m, stuck
	close(d.changed)
	d.changed = make(chan struct{})
}

// whyStuck is what keeps this machine's manager from starting, or nil.
func (d *daemon) whyStuck() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stuck
}

// awaitManager waits until this machine's manager runs, or does not start.
func (d *daemon) awaitManager(ctx context.Context) (*runningManager, error) {
	for {
		_, changed := d.membership()
		if m := d.manager(); m != nil {
			return m, nil
		}
		if err := d.whyStuck(); err != nil {
			return nil, fmt.Errorf("start the manager: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the manager on this node is not ready: %w (for details, run journalctl -u gitswarm)", ctx.Err())
		case <-changed:
		}
	}
}
