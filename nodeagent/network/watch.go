package network

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network/notifications"
)

// On a node with a hundred containers a look at everything takes 85 ms of
// processor time, and one at the host's own namespace 7 ms (BenchmarkLook). So a
// namespace is looked at when the kernel says that something changed there. For what
// it does not tell, all have their turn from time to time, and the host's more often.
const (
	lookEvery  = 10 * time.Second
	lookParts  = 60  // in which the containers' namespaces have their turns
	turnShare  = 300 // looks by turns take a three-hundredth of the time at most
	lookShare  = 100 // others at containers take a hundredth
	settling   = 100 * time.Millisecond
	aloneShare = 10 // what others do to the host takes a tenth at most, if they go on
	quietSpell = time.Minute
)

// Watch compares the kernel with the last Set until ctx ends, and puts right what
// differs, a moment after something of ours changed. A Set is such a change, too; a
// look that finds nothing changes nothing, so no look leads to the next.
func (n *Network) Watch(ctx context.Context) error {
	w := &watcher{network: n, host: make(chan struct{}, 1), spaces: newChangedSpaces()}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		err := notifications.Hear(ctx, n.kernel.path(""), n.own(), func(by string) {
			if by != "" {
				n.reports.Lock()
				n.changedBy = by
				n.reports.Unlock()
			}
			select {
			case w.host <- struct{}{}:
			default:
			}
		})
		if ctx.Err() == nil {
			n.log.Warn("netlink notifications are unavailable; changes by other processes will be detected late", "err", err)
		}
		return nil
	})
	group.Go(func() error {
		err := notifications.HearSpaces(ctx, n.kernel.path(""), n.own(), w.spaces.add)
		if ctx.Err() == nil {
			w.spaces.unavailable.Store(true)
			n.log.Info("netlink notifications are unavailable; polling container networks instead", "err", err)
		}
		return nil
	})
	group.Go(func() error {
		w.watchSpaces(ctx)
		return nil
	})
	group.Go(func() error {
		w.watchHost(ctx)
		return nil
	})
	group.Go(func() error {
		n.watchFirewall(ctx)
		return nil
	})
	return group.Wait()
}

// own tells this daemon's part of the kernel's network from that of others.
func (n *Network) own() notifications.Marks {
	return notifications.Marks{Alias: n.names.owner(), Table: n.names.table().name, Protocol: routeProtocol, Priority: rulePriority}
}

// watcher has a Network checked where something changed, and all of it in turn.
type watcher struct {
	network *Network
	host    chan struct{} // has one element when something changed in the host's namespace
	spaces  *changedSpaces
}

// watchHost looks at the host's namespace a moment after something changed there, and
// gives all others their turn.
func (w *watcher) watchHost(ctx context.Context) {
	due := time.NewTimer(lookEvery)
	defer due.Stop()
	repairs, last := 0, time.Time{} // since others last left the host alone
	var turn roundRobin
	for {
		select {
		case <-ctx.Done():
			return
		case <-due.C:
			began, part, share := time.Now(), turn.next, turnShare
			if w.spaces.unavailable.Load() {
				part, share = everyone, lookShare
			}
			w.repair(ctx, part)
			due.Reset(max(sleep.Aligned(lookEvery), time.Duration(share)*time.Since(began)))
			continue
		case <-w.host:
		}

		_ = sleep.For(ctx, settling) // whoever changes one thing changes more
		began, share := time.Now(), aloneShare
		if w.network.differs(ctx, "") {
			if began.Sub(last) > quietSpell {
				repairs = 0
			}
			repairs, last = repairs+1, began
			if !w.repair(ctx, everyone) { // half of it may have been done, which is heard, too
				_ = sleep.For(ctx, lookEvery)
			}
			share = min(repairs, aloneShare)
		}
		_ = sleep.For(ctx, min(lookEvery, time.Duration(share)*time.Since(began)))
	}
}

// differs reports whether one of these namespaces is not as the last Set wants it.
func (n *Network) differs(ctx context.Context, spaces ...string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.want.host == nil {
		return false // nothing was set yet
	}
	err := n.kernel.refresh(ctx, spaces, n.want)
	return err != nil || len(n.differences()) > 0
}

// repair does a Check, but of a part of the containers, and reports whether it could.
func (w *watcher) repair(ctx context.Context, part func(spaces []string) []string) bool {
	n := w.network
	told := n.Repair()
	found, err := n.checkPart(ctx, part, mapCheckInterval)
	switch {
	case ctx.Err() != nil:
	case err != nil || n.Repair() != told:
		n.log.Warn("restored network settings changed by another process", "commands", found, "err", err)
	case len(found) > 0:
		n.log.Debug("restored network settings again", "commands", found)
	}
	return err == nil
}
