package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// A window is a period to which continuous backups can restore the database.
type window struct {
	ID, Ending, Problem string
	From, Until         time.Time
}

func (w window) growsSince(t time.Time) bool { return w.Ending == "" && w.Until.After(t) }

// auditWindows reads the books at a random time of each recovery window, and at the end of the open one.
func (d *dataRun) auditWindows(ctx context.Context) {
	for _, w := range d.view.Load().windows {
		from := slices.MaxFunc([]time.Time{w.From, d.bank.opened}, time.Time.Compare)
		if w.Until.After(from) {
			d.auditPoint(ctx, w, from.Add(rand.N(w.Until.Sub(from))))
		}
		if w.growsSince(from) {
			d.auditPoint(ctx, w, w.Until)
		}
	}
}

func (d *dataRun) auditPoint(ctx context.Context, w window, at time.Time) {
	name := w.ID + " at " + at.UTC().Format(clock)
	var dump string
	err := d.await(ctx, d.recovery, func() error { // an automatic drill may be in the way
		var exit int
		dump, exit = d.manager().Run(ctx, "volume", "open", volume, w.ID, "--at", at.Format(time.RFC3339Nano), "--", "pg_dump", "-U", "postgres")
		if exit != 0 {
			return fmt.Errorf("exit code %d: %s", exit, lastLine(dump))
		}
		return nil
	})
	if err != nil {
		d.failf(checkCorrupt, "open %s: %v", name, err)
		return
	}
	b := books{copiedRows(dump, "account"), copiedRows(dump, "transfer")}
	d.record(name, at, b)
	ids, _ := b.check() // record has reported any error
	d.bank.mu.Lock()
	late := slices.ContainsFunc(d.bank.transfers, func(t transfer) bool { return ids[t.id] && t.sent.After(at) })
	d.bank.mu.Unlock()
	if late {
		d.failf(checkCorrupt, "%s has a transfer that was sent later", name)
	}
	d.count("points in time verified", 1)
}
