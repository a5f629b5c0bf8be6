package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// maxOpenCopies stays below gitswarm's limit, because an interrupted command leaves its copy for a moment.
const maxOpenCopies = 3

// A window is a period to which continuous backups can restore the database.
type window struct {
	ID, Ending, Problem, Damage string
	From, Until                 time.Time
}

// A point is a time in a window.
type point struct {
	window
	at time.Time
}

func (p point) String() string { return p.ID + " at " + p.at.UTC().Format(clock) }

func (p point) args() []string { return []string{volume, p.ID, "--at", p.at.Format(time.RFC3339Nano)} }

// listWindows returns the windows as far as they have reached the bucket. The polled records lag by a minute.
func (d *dataRun) listWindows(ctx context.Context) (windows []window) {
	var listed []backupRecord
	d.manager().query(ctx, &listed, "backup", "ls", volume)
	for _, b := range listed {
		if b.Window != nil {
			windows = append(windows, *b.Window)
		}
	}
	return windows
}

// randomPoint returns a time in one of the windows, after its first transfer.
func (d *dataRun) randomPoint(windows ...window) (point, bool) {
	d.bank.mu.Lock()
	defer d.bank.mu.Unlock()
	for _, i := range rand.Perm(len(windows)) {
		w := windows[i]
		first := slices.IndexFunc(d.bank.transfers, func(t transfer) bool { return t.sent.After(w.From) && t.acked.Before(w.Until) })
		if first >= 0 {
			from := d.bank.transfers[first].acked
			return point{w, from.Add(rand.N(w.Until.Sub(from))).Truncate(time.Microsecond)}, true
		}
	}
	return point{}, false
}

// atRandomPoint tries an operation with random points until it succeeds or ctx is done. Unlike other operations,
// it outlasts the loss of a node, because a run has only one.
func (d *dataRun) atRandomPoint(ctx context.Context, operation func(point) bool) {
	for d.Continuous {
		if p, ok := d.randomPoint(d.listWindows(ctx)...); ok && operation(p) || sleep.For(ctx, retryInterval) != nil {
			return
		}
	}
}

// checkWindow returns an error unless there is one open window, which is uploaded up to a time, and one replication
// slot, which has passed a position in the log. An empty position is set to the current one.
func (d *dataRun) checkWindow(ctx context.Context, since time.Time, position *string) error {
	open := slices.DeleteFunc(d.listWindows(ctx), func(w window) bool { return w.Ending != "" })
	if len(open) != 1 || !open[0].Until.After(since) || open[0].Problem+open[0].Damage != "" {
		return fmt.Errorf("there is not one open recovery window that is up to date: %+v", open)
	}
	if *position == "" {
		tables, err := d.once(ctx, d.databaseNode(), "SELECT pg_current_wal_lsn()")
		if err != nil {
			return err
		}
		*position = tables[0][0][0]
	}
	tables, err := d.once(ctx, d.databaseNode(), "SELECT restart_lsn >= '"+*position+"', slot_name, restart_lsn FROM pg_replication_slots")
	if err == nil && (len(tables[0]) != 1 || tables[0][0][0] != "t") {
		err = fmt.Errorf("there is not one replication slot that has advanced to %s: %q", *position, tables[0])
	}
	return err
}

// auditWindows opens each window at a random time, and the open one at its end.
func (d *dataRun) auditWindows(ctx context.Context) {
	var audits errgroup.Group
	audits.SetLimit(maxOpenCopies)
	audit := func(p point) {
		audits.Go(func() error {
			if err := d.await(ctx, d.recovery, func() error { return d.openPoint(ctx, p) }); err != nil {
				d.failf(checkCorrupt, "open %s: %v", p, err)
			}
			return nil
		})
	}
	for _, w := range d.listWindows(ctx) {
		if w.Damage != "" {
			d.failf(checkCorrupt, "%s is damaged: %s", w.ID, w.Damage)
		}
		if p, ok := d.randomPoint(w); ok {
			audit(p)
		}
		if w.Ending == "" {
			audit(point{w, w.Until})
		}
	}
	_ = audits.Wait() // none returns an error
}

// openPoint records the books of a copy next to the database.
func (d *dataRun) openPoint(ctx context.Context, p point) error {
	dump, ok := d.commandOn(ctx, d.manager(), slices.Concat([]string{"volume", "open"}, p.args(), []string{"--", "pg_dump", "-U", "postgres"})...)
	if !ok {
		return errors.New(lastLine(dump))
	}
	b := books{copiedRows(dump, "account"), copiedRows(dump, "transfer")}
	d.record(p.String(), p.at, b)
	if ids, err := b.check(); err == nil { // record has reported an error
		d.bank.mu.Lock()
		defer d.bank.mu.Unlock()
		d.bank.opens = append(d.bank.opens, recovered{p, ids})
	}
	return nil
}

// recovered is the set of transfers that a recovery to a point gave.
type recovered struct {
	point
	ids map[int]bool
}

// judgePoints checks each open copy, and the database after each restore to a point.
func (d *dataRun) judgePoints() {
	judge := func(what string, r recovered, transfers []transfer) {
		switch judged, err := judgePoint(transfers, d.bank.inherited, r); {
		case err != nil:
			d.failf(checkPoint, "%s: %v", r.point, err)
		case judged:
			d.count(what, 1)
		default:
			d.count("points in time before their window's first transfer", 1)
		}
	}
	for _, r := range d.bank.opens {
		judge("exact copies of a point in time", r, d.bank.transfers)
	}
	for _, r := range d.claims.restores {
		next := slices.IndexFunc(d.bank.transfers, func(t transfer) bool { return t.sent.After(r.Since) })
		if r.At.IsZero() || next < 0 || d.claims.restoredBetween(r.Since, d.bank.transfers[next].acked) {
			continue
		}
		w, listed := d.claims.windows[r.Backup]
		if !listed {
			d.failf(checkHarness, "restore %s read %s, which no poll has listed", r.ID, r.Backup)
			continue
		}
		// A server that started during the restore may have added to the restored data.
		earlier := slices.DeleteFunc(slices.Clone(d.bank.transfers), func(t transfer) bool { return t.instance.After(r.Began) })
		ids := d.bank.inherited[d.bank.transfers[next].instance]
		judge("exact restores to a point in time", recovered{point{w, r.At}, ids}, earlier)
	}
}

// judgePoint checks that a recovery gave what the server of that time had inherited, and what that server had
// acknowledged by then. Only a transfer that was in flight may be either present or missing. It reports false if
// the window has no earlier transfer that names the server.
func judgePoint(transfers []transfer, inherited map[time.Time]map[int]bool, r recovered) (judged bool, err error) {
	var server time.Time
	for _, t := range transfers {
		if t.sent.After(r.From) && t.acked.Before(r.at) {
			server = t.instance
		}
	}
	if server.IsZero() {
		return false, nil
	}
	for _, t := range transfers {
		inFlight := !t.sent.After(r.at) && !t.acked.Before(r.at)
		want := t.acked.Before(r.at) && (t.instance.Equal(server) || inherited[server][t.id])
		if !inFlight && r.ids[t.id] != want {
			return true, fmt.Errorf("transfer %d, acknowledged at %s by the database that started at %s: present is %t, want %t",
				t.id, t.acked.UTC().Format(clock), t.instance.UTC().Format(clock), !want, want)
		}
	}
	return true, nil
}
