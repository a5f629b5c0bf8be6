package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// transactionsPerScale make a log of about half the database's size.
const transactionsPerScale = 1000

// history returns a shell line that commits transactions, prints a time, and then deletes their records.
func (b *bench) history() string {
	return fmt.Sprintf(`PGOPTIONS=-csynchronous_commit=off pgbench --no-vacuum --client 4 --transactions %d >/dev/null
		date -u +%%FT%%T.%%6NZ; psql -qc 'truncate pgbench_history'`, b.scale()*transactionsPerScale/4)
}

// expectHistory returns a shell line that fails unless the database has those records.
func (b *bench) expectHistory() string {
	return fmt.Sprintf(`n=$(psql -Atc 'select count(*) from pgbench_history'); echo "$n transactions"; [ "$n" = %d ]`,
		b.scale()*transactionsPerScale)
}

// pointOf returns the time that history has printed.
func pointOf(output string, err error) (time.Time, error) {
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339Nano, strings.TrimSpace(output))
}

// peaks are the megabytes of anonymous memory that the daemons have used.
type peaks struct{ leader, node stats.Samples }

func (p *peaks) during(ctx context.Context, s *site, work func() error) error {
	leader, node := watchMemory(ctx, s.manager.PID()), watchMemory(ctx, s.from.PID())
	err := work()
	p.leader, p.node = append(p.leader, leader()), append(p.node, node())
	return err
}

func (p *peaks) String() string {
	return "leader " + p.leader.Text("MB") + ", node " + p.node.Text("MB")
}

// restores are the measurements of `volume restore` with the same flags.
type restores struct {
	flags   []string
	seconds stats.Samples
	memory  peaks
	steps   []string // in their order
	spent   map[string]stats.Samples
}

// recoveries compares restores to a point in time with those of pgBackRest, from the same S3 server.
func (b *bench) recoveries(ctx context.Context, s *site, to bucket) error {
	var base peaks
	err := b.deployDatabase(ctx, s)
	if err == nil {
		err = base.during(ctx, s, func() error { return s.setContinuous(ctx, true) })
	}
	if err != nil {
		return err
	}
	at, err := pointOf(s.exec(ctx, b.history()))
	if err != nil {
		return err
	}
	peer, err := b.newPgBackRest(ctx, s, to)
	if err != nil {
		return err
	}
	defer peer.remove()
	if err := s.awaitUploaded(ctx, at); err != nil {
		return err
	}

	verified, unverified := new(restores), &restores{flags: []string{"--skip-verify"}}
	var theirs stats.Samples
	for round := range b.rounds {
		note("recovery, round %d of %d", round+1, b.rounds)
		err := inTurns(round, func() error {
			if err := b.restore(ctx, s, at, verified); err != nil {
				return err
			}
			return b.restore(ctx, s, at, unverified)
		}, func() error {
			took, err := peer.restore(ctx, b.expectHistory())
			theirs = append(theirs, took.Seconds())
			return err
		})
		if err != nil {
			return err
		}
	}
	what := fmt.Sprintf("restore of %s and %d transactions; reference: pgBackRest", bytesize.Text(b.size*megabyte), b.scale()*transactionsPerScale)
	b.row(what, verified.seconds.Text("s"), theirs.Text("s"), stats.Ratio(verified.seconds, theirs), "≤ 1.2")
	for _, step := range verified.steps {
		b.row("… "+step, verified.spent[step].Text("s"), "", "", "")
	}
	b.row("the same with `--skip-verify`", unverified.seconds.Text("s"), theirs.Text("s"), stats.Ratio(unverified.seconds, theirs), "")
	b.row("peak RssAnon of the daemons during the base backup", base.String(), "", "", "the same for any size")
	b.row("the same during a restore", verified.memory.String(), "", "", "the same for any size")
	return nil
}

// restore measures one restore, up to the first query. It then waits for the base backup of the new window, which
// would disturb the next measurement.
func (b *bench) restore(ctx context.Context, s *site, at time.Time, into *restores) error {
	if _, err := s.exec(ctx, "psql -qc 'truncate pgbench_history' -c checkpoint"); err != nil {
		return err
	}
	syscall.Sync()
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	began := time.Now()
	watcher.Go(func() { into.watchSteps(watching, s) })
	err := into.memory.during(ctx, s, func() error {
		_, err := s.run(ctx, append([]string{"volume", "restore", volume, "--at", at.Format(time.RFC3339Nano)}, into.flags...)...)
		if err == nil {
			_, err = s.exec(ctx, b.expectHistory())
		}
		return err
	})
	into.seconds = append(into.seconds, time.Since(began).Seconds())
	stop()
	if watcher.Wait(); err != nil {
		return err
	}
	return s.awaitUploaded(ctx, time.Now())
}

// watchSteps records how long each step of a restore takes, until ctx is done.
func (r *restores) watchSteps(ctx context.Context, s *site) {
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.manager.Socket())
	}}}
	defer client.CloseIdleConnections()
	spent, step, last := map[string]time.Duration{}, "planning", time.Now()
	for began := last; sleep.For(ctx, 40*time.Millisecond) == nil; last = time.Now() {
		if !slices.Contains(r.steps, step) {
			r.steps = append(r.steps, step)
		}
		next := s.restoreStep(ctx, client, began)
		if spent[step] += time.Since(last); next != "" {
			step = next
		}
	}
	if r.spent == nil {
		r.spent = map[string]stats.Samples{}
	}
	for step, took := range spent {
		r.spent[step] = append(r.spent[step], took.Seconds())
	}
}

// restoreStep says what the restore that began after a time is doing, or returns "". The API has one step for
// the download and the replay, so the staged files tell them apart.
func (s *site) restoreStep(ctx context.Context, client *http.Client, since time.Time) string {
	var all []struct {
		Phase, Step string
		Began       time.Time
	}
	body, err := lab.Get(ctx, client, "http://gitswarm/v1/volumes/restores")
	if err != nil || json.Unmarshal([]byte(body), &all) != nil || len(all) == 0 || all[len(all)-1].Began.Before(since) {
		return ""
	}
	staged := func(name string) bool {
		paths, _ := filepath.Glob(filepath.Join(s.from.Dir, "data/volumes/*/*/_data", name)) // the pattern is valid
		return slices.ContainsFunc(paths, func(path string) bool { return !strings.HasPrefix(path, dataDir(s.from)) })
	}
	switch r := all[len(all)-1]; {
	case r.Phase == "done":
		return "the command's exit and the first query"
	case r.Phase != "copying":
		return r.Step
	case staged("recovery.signal"):
		return "replaying the log"
	case staged("backup_label"):
		return "downloading and unpacking"
	case staged("PG_VERSION"):
		return "flushing the files, and testing the login"
	}
	return "listing the log, and starting a container"
}
