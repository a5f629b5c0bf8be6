package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A volumeView is what a manager reports about the database's volume.
type volumeView struct {
	Hostname string
	Dropped  *time.Time
	Unused   bool
	Standby  struct {
		Hostname, Problem, Waiting string
		Taken                      time.Time
		Usable, FailingOver        bool
	}
	Failover struct {
		At          time.Time
		LossSeconds float64
		By          string
	}
	Move       *struct{ Ended *time.Time }
	Unrecorded bool

	at       time.Time
	status   statusPage
	backups  []backupRecord
	windows  []window
	restores []restoreRecord
}

type backupRecord struct {
	ID, Problem, Digest string
	Began, Ended        time.Time
	Offsite             struct{ Uploaded time.Time }
	Window              *window
}

func (b backupRecord) good() bool     { return !b.Ended.IsZero() && b.Problem == "" }
func (b backupRecord) uploaded() bool { return !b.Offsite.Uploaded.IsZero() }

type restoreRecord struct {
	ID, Backup, Phase string
	Began, Since, At  time.Time
	Drill             bool
}

func (v *volumeView) busy() bool {
	restoring := slices.ContainsFunc(v.restores, func(r restoreRecord) bool { return !r.Drill && r.Phase != "done" && r.Phase != "failed" })
	return restoring || v.Standby.FailingOver || v.Move != nil && v.Move.Ended == nil
}

// obstacle says why the volume has not left a lost node.
func (v *volumeView) obstacle(lost string) string {
	switch {
	case time.Since(v.at) > retryInterval:
		return "no quorum"
	case !v.nodeDown(lost):
		return "the node is not reported as down"
	case v.busy():
		return "still in progress"
	case !v.Standby.Usable:
		return "no standby copy"
	}
	return cmp.Or(v.Standby.Waiting, "no reason given")
}

func (v *volumeView) nodeDown(name string) bool {
	return slices.ContainsFunc(v.status.Problems, func(p problem) bool {
		return p.Kind == "NODE" && p.Subject == name && strings.HasPrefix(p.Text, "down")
	})
}

// watchClaims polls a manager and records what it says about the volume's copies.
func (d *dataRun) watchClaims(ctx context.Context) {
	for sleep.For(ctx, 2*pollInterval) == nil {
		n := d.manager()
		view, err := d.readVolume(ctx, n)
		if err != nil {
			d.skipManager(n)
			continue
		}
		d.view.Store(view)
		d.claims.add(view)
		d.state("status", view.status.summary(), view.status.details())
		d.state("volume", fmt.Sprintf("on %s, standby on %s", view.Hostname, view.Standby.Hostname), "")
	}
}

func (d *dataRun) readVolume(ctx context.Context, n *node) (*volumeView, error) {
	at := time.Now()
	var page statusPage
	if err := n.get(ctx, "/v1/status", &page); err != nil || !page.current() {
		return nil, errors.Join(err, errors.New("no leader"))
	}
	var views []volumeView
	if err := n.get(ctx, "/v1/volumes", &views); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(views, func(v volumeView) bool { return v.Dropped == nil && !v.Unused && !v.Unrecorded })
	if i < 0 {
		return nil, errors.New("no volume")
	}
	view := &views[i]
	view.at, view.status = at, page
	var listed []backupRecord
	path := "/v1/volumes/backups"
	if d.Continuous {
		path += "?windows=true"
	}
	err := errors.Join(n.get(ctx, path, &listed), n.get(ctx, "/v1/volumes/restores", &view.restores))
	for _, b := range listed {
		if b.Window != nil {
			view.windows = append(view.windows, *b.Window)
		} else {
			view.backups = append(view.backups, b)
		}
	}
	return view, err
}

// claims collects the cluster's statements about its copies. Its records are overwritten or deleted
// over time.
type claims struct {
	mu        sync.Mutex
	synced    []time.Time              // each time up to which a standby copy had all writes
	failovers map[int64]loss           // by time
	backups   map[string]backupRecord  // successful ones, by ID
	restores  map[string]restoreRecord // successful ones, by ID
	windows   map[string]window        // as they were when they became usable, by ID
}

func (c *claims) add(v *volumeView) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.backups == nil {
		c.failovers, c.backups, c.restores = map[int64]loss{}, map[string]backupRecord{}, map[string]restoreRecord{}
		c.windows = map[string]window{}
	}
	for _, w := range v.windows {
		if _, known := c.windows[w.ID]; !known && !w.From.IsZero() {
			c.windows[w.ID] = w
		}
	}
	if !slices.ContainsFunc(c.synced, v.Standby.Taken.Equal) {
		c.synced = append(c.synced, v.Standby.Taken)
	}
	if f := v.Failover; !f.At.IsZero() {
		l := loss{kind: "manual failovers", until: f.At, span: time.Duration(f.LossSeconds * float64(time.Second))}
		if f.By == "" {
			l.kind, l.span = "automatic failovers", min(l.span, maxDataLoss)
		}
		c.failovers[f.At.UnixNano()] = l
	}
	for _, b := range v.backups {
		if b.good() && !c.backups[b.ID].uploaded() {
			c.backups[b.ID] = b
		}
	}
	for _, r := range v.restores {
		if r.Phase == "done" && !r.Drill {
			c.restores[r.ID] = r
		}
	}
}

// restoredBetween reports whether a successful restore was in progress during a period.
func (c *claims) restoredBetween(from, until time.Time) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.restores)), func(r restoreRecord) bool {
		return r.Since.After(from) && r.Began.Before(until)
	})
}

func (c *claims) goodBackups() []backupRecord {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.backups), func(a, b backupRecord) int { return a.Began.Compare(b.Began) })
}

// A loss is the cluster's statement of which writes a failover or restore may have lost: those
// between from and until, which together cover no more than span.
type loss struct {
	kind        string
	from, until time.Time
	span        time.Duration
}

func (l loss) covers(t transfer) bool { return !t.acked.Before(l.from) && !t.sent.After(l.until) }

// losses returns the losses that the cluster has stated, restores first.
func (c *claims) losses() (all []loss) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.restores {
		from := cmp.Or(r.At, c.backups[r.Backup].Began)
		if from.IsZero() { // it was deleted before a poll saw it; its ID is its start, to the second
			from, _ = time.Parse("20060102-150405", r.Backup)
		}
		all = append(all, loss{"restores", from, r.Since, r.Since.Sub(from)})
	}
	for _, at := range slices.Sorted(maps.Keys(c.failovers)) {
		l := c.failovers[at]
		for _, taken := range c.synced {
			if taken.After(l.from) && taken.Before(l.until) {
				l.from = taken
			}
		}
		all = append(all, l)
	}
	return all
}

// content is the set of transfers in a database or a backup.
type content struct {
	name string
	upTo time.Time // it must have every transfer that was acknowledged earlier, except for stated losses
	ids  map[int]bool
}

// judgeLoss returns the acknowledged transfers that a database or backup lacks, and an error if the
// stated losses do not account for them.
func judgeLoss(transfers []transfer, seen content, losses []loss) (missing []transfer, err error) {
	first := map[int]time.Time{} // by loss: the earliest acknowledgement that it accounts for
	for _, t := range transfers {
		if seen.ids[t.id] || !t.acked.Before(seen.upTo) {
			continue
		}
		missing = append(missing, t)
		i := slices.IndexFunc(losses, func(l loss) bool { return l.covers(t) })
		if i < 0 {
			return missing, fmt.Errorf("transfer %d, acknowledged at %s, is missing, and no failover or restore accounts for it", t.id, t.acked.UTC().Format(clock))
		}
		if first[i].IsZero() {
			first[i] = t.acked
		}
		if span := t.sent.Sub(first[i]); span > losses[i].span {
			return missing, fmt.Errorf("the failover at %s lost at least %s of writes, but the stated bound is %s", losses[i].until.UTC().Format(clock), span, losses[i].span)
		}
	}
	return missing, nil
}

// overlappingWriters describes a transfer that a database server accepted although a later server
// had already acknowledged one, or returns "". The transfers are in the order of acknowledgement.
func overlappingWriters(transfers []transfer) string {
	var firsts []transfer // of each server that was the newest so far
	for _, t := range transfers {
		for _, first := range firsts {
			if first.instance.After(t.instance) && t.sent.After(first.acked) {
				return fmt.Sprintf("the database that started at %s accepted a write through %s at %s, after its successor had done so through %s at %s",
					t.instance.UTC().Format(clock), t.via, t.sent.UTC().Format(clock), first.via, first.acked.UTC().Format(clock))
			}
		}
		if len(firsts) == 0 || t.instance.After(firsts[len(firsts)-1].instance) {
			firsts = append(firsts, t)
		}
	}
	return ""
}
