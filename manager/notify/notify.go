// Package notify delivers alerts and notifications by webhook, Slack-compatible chat and email, and
// retries failed deliveries with exponential backoff. Package news decides what to send and when.
//
// The last notified state and each receiver's outbox are stored in the Raft log, so a new leader
// continues where the old one stopped.
//
// Delivery is at least once. If the leader dies after sending a message but before recording the
// delivery, the new leader sends the message again. The message keeps its ID, so receivers can
// deduplicate it.
package notify

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	debounce     = time.Second      // changes within this window are evaluated together
	sendTimeout  = 15 * time.Second // per delivery attempt
	minBackoff   = 10 * time.Second // after a failure; doubles with each further failure
	maxBackoff   = time.Hour
	drainTimeout = time.Second      // time left for in-flight deliveries when leadership is lost
	startupDelay = 3 * drainTimeout // delay before a new leader's first message

	checkInterval = 10 * time.Second // a backup becomes overdue, and a certificate expires, without any change
)

// Config configures a Notifier.
type Config struct {
	Store  *store.Store      // required
	Client http.RoundTripper // optional
	Roots  *x509.CertPool    // optional: CAs for mail servers; defaults to the system roots
	Log    *slog.Logger      // required

	Keyspaces func() []status.Keyspace // optional: usage of the key-value store, sorted by stack

	// Snapshot returns what `gitswarm status` is computed from. Without it, alerts cover only the replicated state.
	Snapshot func(context.Context) status.Snapshot
}

// A Notifier sends notifications while its manager is the leader.
type Notifier struct {
	Config
	changed controller.Signal
	tracker news.Tracker // only used by evaluate

	heartbeatAdded controller.Signal

	mu         sync.Mutex
	deliveries map[string]*deliveryState // by receiver name
}

// deliveryState tracks the deliveries to one receiver since this manager became the leader.
type deliveryState struct {
	inFlight bool        // a delivery is in progress
	sent     []time.Time // times of recent deliveries, oldest first
	failures int         // consecutive failures
	since    time.Time   // of the first of those failures
	lastErr  string      // error of the last failed attempt
	retryAt  time.Time   // earliest time of the next attempt
	missed   missedAlerts

	postponed *postponedError // of the last attempt, or nil
}

func (s *deliveryState) forgetFailures() {
	*s = deliveryState{inFlight: s.inFlight, sent: s.sent, missed: s.missed}
}

func (s *deliveryState) recordFailure(now time.Time, err error) {
	if s.failures++; s.failures == 1 {
		s.since = now
	}
	s.lastErr = err.Error()
}

// stateOf returns the state of a receiver. The caller holds n.mu.
func (n *Notifier) stateOf(name string) *deliveryState {
	if n.deliveries[name] == nil {
		n.deliveries[name] = &deliveryState{}
	}
	return n.deliveries[name]
}

// New returns a Notifier with the given configuration.
func New(config Config) *Notifier {
	if config.Client == nil {
		config.Client = http.DefaultTransport
	}
	config.Client = &retryafter.Transport{Inner: config.Client}
	return &Notifier{
		Config: config, changed: controller.NewSignal(), heartbeatAdded: controller.NewSignal(),
		deliveries: make(map[string]*deliveryState),
	}
}

// Lead is LeadWith without the alerts about backups, restores and standby copies.
func (n *Notifier) Lead(ctx context.Context) error { return n.LeadWith(ctx, nil) }

// LeadWith sends notifications until ctx is canceled. It reads the backup and standby policies of
// stacks from contents.
func (n *Notifier) LeadWith(ctx context.Context, contents Contents) error {
	n.tracker = news.Tracker{}
	var wg sync.WaitGroup
	sendCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer func() {
		timer := time.AfterFunc(drainTimeout, cancel)
		defer timer.Stop()
		wg.Wait()
		cancel()
		n.mu.Lock()
		defer n.mu.Unlock()
		clear(n.deliveries) // the next leader finds out for itself
	}()

	wg.Go(func() { n.runHeartbeats(ctx) })
	_ = sleep.For(ctx, startupDelay) // the previous leader may still be recording a delivery
	var rested time.Time
	reconcile := func(ctx context.Context, _ controller.Request) (time.Time, error) {
		began := n.Store.Now()
		if began.Before(rested) {
			return rested.Add(-debounce), nil
		}
		nextRun := n.evaluate(ctx, sendCtx, contents, &wg)
		ended := n.Store.Now()
		rested = ended.Add(min(10*ended.Sub(began), checkInterval)) // bounds the CPU share in a large cluster
		return nextRun, nil
	}
	return controller.Run(ctx, n.Log, controller.Controller{Name: "alerts", Store: n.Store, Wake: n.changed, Debounce: debounce, Reconcile: reconcile})
}

// evaluate queues new notifications and starts the deliveries that are due. It returns when to call
// it again even if nothing changes; a zero time means never.
func (n *Notifier) evaluate(ctx, sendCtx context.Context, contents Contents, wg *sync.WaitGroup) (nextRun time.Time) {
	view := n.Store.View()
	receivers := view.Receivers()
	if len(receivers) == 0 {
		return nextRun
	}
	now := n.Store.Now()
	notified := view.Told()
	states, found, nextRun := n.tracker.Evaluate(n.situation(ctx, contents), notified.States)
	if n.Store.Speaks(swarm.VariablesLevel) {
		nameEnvironments(view, found)
	}
	nextRun = sooner(nextRun, now.Add(checkInterval))
	next := swarm.Told{States: states, Boxes: make(map[string]swarm.Outbox), Version: notified.Version}
	expired := make(map[string]int)
	for _, r := range receivers {
		box := news.DropExpired(notified.Boxes[r.Name], now)
		expired[r.Name] = waiting(notified.Boxes[r.Name]) - waiting(box)
		for _, alert := range found {
			if alert.Concerns(r) {
				box = news.Enqueue(box, alert.Notification)
			}
		}
		if expired[r.Name] > 0 || waiting(box) != waiting(notified.Boxes[r.Name]) {
			next.Boxes[r.Name] = box
		}
	}
	if len(next.States)+len(next.Boxes) > 0 {
		switch err := n.saveState(ctx, next); {
		case errors.Is(err, store.ErrStale): // a delivery was recorded concurrently
			return now.Add(debounce)
		case err != nil:
			n.Log.Warn("failed to record notifications; will retry", "err", err)
			return now.Add(minBackoff)
		}
		notified = n.Store.View().Told()
	}

	inProgress := news.UnderWay(view.Stacks())
	for _, r := range receivers {
		if count := expired[r.Name]; count > 0 {
			n.recordMissed(r.Name, count, "deliveries failed for a day")
		}
		if box := notified.Boxes[r.Name]; len(box.News) > 0 {
			nextRun = sooner(nextRun, n.sendIfDue(sendCtx, wg, r, box, inProgress))
		}
	}
	return nextRun
}

func waiting(box swarm.Outbox) int { return len(box.News) + box.More }

// sooner returns the earlier of two times, where zero means never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (n *Notifier) saveState(ctx context.Context, next swarm.Told) error {
	_, err := n.Store.Propose(ctx, store.Command{Tell: &next})
	return err
}

// sendIfDue starts delivering a receiver's outbox in the background if the outbox is due. It
// returns the time at which the outbox becomes due, or zero if a delivery is in progress.
func (n *Notifier) sendIfDue(ctx context.Context, wg *sync.WaitGroup, r swarm.Receiver, box swarm.Outbox, inProgress map[swarm.Revision]bool) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	state := n.stateOf(r.Name)
	if state.inFlight {
		return time.Time{}
	}
	now := n.Store.Now()
	due := news.Due(box, state.sent, inProgress, now)
	if state.retryAt.After(due) {
		due = state.retryAt
	}
	if now.Before(due) {
		return due
	}
	state.inFlight = true
	d := delivery{Notifier: n, receiver: r, persistent: state.failures >= failingCount}
	if len(box.News) > 1 { // a receiver that was merely down would get a needless substitute
		d.resume = state.postponed
	}
	wg.Go(func() { n.deliver(ctx, d, state) })
	return time.Time{}
}

// deliver runs a delivery, and decides when the next one may start.
func (n *Notifier) deliver(ctx context.Context, d delivery, state *deliveryState) {
	split, err := d.run(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	state.inFlight = false
	n.changed.Notify()
	now := n.Store.Now()
	if err == nil {
		state.forgetFailures()
		if !split { // the parts of a batch count as one message
			state.sent = append(state.sent[max(len(state.sent)-10, 0):], now)
		}
		return
	}
	state.retryAt = now.Add(backoff.Delay(minBackoff, maxBackoff, state.failures))
	state.recordFailure(now, err)
	state.postponed, _ = errors.AsType[*postponedError](err)
	if busy, ok := errors.AsType[*retryafter.BusyError](err); ok {
		state.retryAt = now.Add(time.Until(busy.Until))
	}
	n.Log.Warn("failed to send notifications; will retry", "receiver", d.receiver.Name, "err", err)
}

// ack removes the delivered notifications from an outbox, retrying until ctx is canceled.
func (n *Notifier) ack(ctx context.Context, name string, sent swarm.Outbox) {
	for {
		err := n.updateOutbox(ctx, name, func(box swarm.Outbox) swarm.Outbox { return news.Ack(box, sent) })
		if err == nil {
			return
		}
		if sleep.For(ctx, debounce) != nil {
			n.Log.Warn("failed to record delivery; the message may be sent twice", "receiver", name, "err", err)
			return
		}
	}
}

// updateOutbox modifies a receiver's outbox with the given function, and retries if the outbox
// changes concurrently. It does nothing if the receiver has been removed.
func (n *Notifier) updateOutbox(ctx context.Context, name string, update func(swarm.Outbox) swarm.Outbox) error {
	for {
		notified := n.Store.View().Told()
		box, ok := notified.Boxes[name]
		if !ok {
			return nil
		}
		err := n.saveState(ctx, swarm.Told{Boxes: map[string]swarm.Outbox{name: update(box)}, Version: notified.Version})
		if !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}
