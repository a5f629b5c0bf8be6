package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// This file measures what continuous backups cost a running database.

// No dump, base backup or drill may begin by itself during a measurement.
const databasePolicy = `{backup: {type: postgres, schedule: "0 0 1 1 *", verify: false, continuous: %t}}`

// commitLoad begins with a checkpoint, so that each run writes as many full pages to the log.
const commitLoad = `psql -qc checkpoint; pgbench --no-vacuum --client 4 --time 10`

// withReceiver runs commitLoad while pg_receivewal streams the log, and nothing else retains it.
const withReceiver = `until [ "$(psql -Atc 'select count(*) from pg_replication_slots')" = 0 ]; do sleep 0.2; done
mkdir /tmp/log
pg_receivewal --directory /tmp/log --compress lz4 --no-loop &
until psql -Atc 'select state from pg_stat_replication' | grep -q streaming; do kill -0 $!; sleep 0.2; done
` + commitLoad + `
kill -INT $!; wait $!; rm -r /tmp/log`

func (b *bench) scale() int64 { return max(b.size/megabytesPerScale, 1) }

// fill returns a shell line that creates pgbench's tables.
func (b *bench) fill() string {
	return fmt.Sprintf("pgbench --initialize --quiet --scale %d; psql -c checkpoint", b.scale())
}

// deployDatabase starts PostgreSQL without continuous backups, and fills it.
func (b *bench) deployDatabase(ctx context.Context, s *site) error {
	note("filling the database")
	err := s.PushSoftware(ctx, "postgres")
	if err == nil {
		err = s.setContinuous(ctx, false)
	}
	if err == nil {
		_, err = s.exec(ctx, b.fill())
	}
	return err
}

// setContinuous switches continuous backups on or off. It waits for their first base backup.
func (s *site) setContinuous(ctx context.Context, on bool) error {
	if s.repo != nil && s.continuous == on {
		return nil
	}
	s.continuous = on
	if err := s.deploy(ctx, fmt.Sprintf(postgresKeys, s.Registry), fmt.Sprintf(databasePolicy, on)); err != nil || !on {
		return err
	}
	return s.awaitUploaded(ctx, time.Now())
}

// awaitUploaded waits until the open recovery window reaches a time, and no dump runs.
func (s *site) awaitUploaded(ctx context.Context, at time.Time) error {
	type backup struct {
		Ended  time.Time
		Window *struct {
			Ending string
			Until  time.Time
		}
	}
	reaches := func(b backup) bool { return b.Window != nil && b.Window.Ending == "" && b.Window.Until.After(at) }
	dumping := func(b backup) bool { return b.Window == nil && b.Ended.IsZero() }
	return lab.Poll(ctx, 3*stepTimeout, "the recovery window is up to date", func() bool {
		var backups []backup
		_ = sleep.For(ctx, time.Second)
		return s.runJSON(ctx, &backups, "backup", "ls", volume) == nil &&
			slices.ContainsFunc(backups, reaches) && !slices.ContainsFunc(backups, dumping)
	})
}

// commits compares pgbench's rate with continuous backups and with pg_receivewal, in the same container.
func (b *bench) commits(ctx context.Context, s *site, _ bucket) error {
	if err := b.deployDatabase(ctx, s); err != nil {
		return err
	}
	var ours, theirs, lag stats.Samples
	for round := range b.rounds {
		note("commits, round %d of %d", round+1, b.rounds)
		err := inTurns(round, func() error {
			return s.measureRate(ctx, false, withReceiver, &theirs)
		}, func() error {
			if err := s.measureRate(ctx, true, commitLoad, &ours); err != nil {
				return err
			}
			ended := time.Now()
			err := s.awaitUploaded(ctx, ended)
			lag = append(lag, time.Since(ended).Seconds())
			return err
		})
		if err != nil {
			return err
		}
	}
	b.row("pgbench with continuous backups; reference: pg_receivewal with lz4", ours.Text("tps"), theirs.Text("tps"), stats.Ratio(ours, theirs), "≥ 0.95")
	b.row("from its end until `backup ls` shows all of it in the bucket", lag.Text("s"), "", "", "")
	return nil
}

var pgbenchRate = regexp.MustCompile(`tps = ([0-9.]+)`)

func (s *site) measureRate(ctx context.Context, continuous bool, load string, rates *stats.Samples) error {
	if err := s.setContinuous(ctx, continuous); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	text, err := s.exec(ctx, load)
	if err != nil {
		return err
	}
	match := pgbenchRate.FindStringSubmatch(text)
	if match == nil {
		return fmt.Errorf("pgbench printed no rate: %s", text)
	}
	rate, err := strconv.ParseFloat(match[1], 64)
	*rates = append(*rates, rate)
	return err
}

// idleUploads measures what a database without clients adds to the bucket, for a minute per round.
func (b *bench) idleUploads(ctx context.Context, s *site, to bucket) error {
	// Autovacuum tidies up within a minute of the last write, and the running transactions are logged 15 s later.
	const afterLastWrite = 80 * time.Second
	err := b.deployDatabase(ctx, s)
	if err == nil {
		_, err = s.exec(ctx, "psql -c analyze -c vacuum")
	}
	if err == nil {
		err = s.setContinuous(ctx, true)
	}
	if err != nil {
		return err
	}
	began, period := time.Now().Add(afterLastWrite), time.Duration(b.rounds)*time.Minute
	note("idle for %s", period)
	if err := sleep.For(ctx, afterLastWrite+period); err != nil {
		return err
	}
	all, err := to.Objects(ctx, seaweed.Bucket, "")
	if err != nil {
		return err
	}
	var bytes, objects float64
	for _, object := range all {
		if strings.Contains(object.Key, "/continuous/") && object.LastModified.After(began) {
			bytes, objects = bytes+float64(object.Size), objects+1
		}
	}
	perDay := float64(24 * time.Hour / period)
	b.row(fmt.Sprintf("uploads of an idle database in %s, scaled to a day", period),
		fmt.Sprintf("%s MB in %.0f objects", stats.Short(bytes*perDay/megabyte), objects*perDay), "", "", "< 10 MB")
	return s.awaitUploaded(ctx, began) // a stalled upload costs nothing either
}
