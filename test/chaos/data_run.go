package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"text/template"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	maxDataLoss  = time.Minute
	pollInterval = 500 * time.Millisecond
)

// Small WAL segments keep the volume small and make PostgreSQL recycle them during a run. With
// checksums, it detects a page that was copied while it was being written.
var bankFile = template.Must(template.New("").Parse(`services:
  db:
    image: {{.Registry}}/postgres:debian
    entrypoint:
      - sh
      - -ec
      - |
        [ -e $$PGDATA/initialized ] || {
          rm -rf $$PGDATA/*
          docker-entrypoint.sh initdb --no-sync --auth=trust --wal-segsize=1 --data-checksums
          echo 'host all all all trust' >>$$PGDATA/pg_hba.conf
          touch $$PGDATA/initialized
        }
        rm -f $$PGDATA/postmaster.pid
        exec docker-entrypoint.sh postgres -c shared_buffers=4MB -c min_wal_size=2MB -c max_wal_size=4MB -c autovacuum=off
    environment: {RELEASE: "{{.Database}}"}
    ports: ["` + databasePort + `:5432"]
    volumes: ["data:` + dataDir + `"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 10s, timeout: 10s, retries: 3, start_period: 2m, start_interval: 1s}
    deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}
    x-gitswarm:
      backup: { {{- if not .Files}}type: postgres, schedule: "* * * * *", {{else}}schedule: "@yearly", {{end}}keep: {{.Keep}}{{if .Continuous}}, continuous: true{{end}}}
      standby: {interval: 8s}
{{- if .Automatic}}
      failover: {max_data_loss: ` + maxDataLoss.String() + `}
{{- end}}
volumes:
  data:
`))

// A dataRun executes one seed of the data scenario: PostgreSQL with backups, a backup target and a
// standby copy.
type dataRun struct {
	*run
	dataSchedule
	bucket *bucket
	bank   bank
	claims claims

	sawWriter atomic.Bool // the scan of /proc has found the database
	releases  atomic.Int32
	pushing   sync.Mutex
	view      atomic.Pointer[volumeView] // the newest that a manager reported
}

// runDataSeed is runSeed for the data scenario.
func (s *suite) runDataSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (result *timeline, logs string) {
	d := &dataRun{run: &run{timeline: newTimeline(live), recovery: s.recovery}, dataSchedule: newDataSchedule(seed, nodes, s.duration, s.without)}
	d.Continuous = d.Continuous && s.continuous
	d.bank.inherited = map[time.Time]map[int]bool{}
	return d.execute(ctx, s, seed, nodes, func() error {
		if err := errors.Join(d.cluster.PushSoftware(ctx, "postgres"), d.formCluster(ctx, s)); err != nil {
			return err
		}
		var err error
		if d.bucket, err = openBucket(ctx, s.s3, d.cluster, d.nodes[0]); err != nil {
			return err
		}
		defer d.bucket.close()
		if err := d.deploy(ctx); err != nil {
			return err
		}
		d.play(ctx, s.sabotage)
		return nil
	})
}

func (d *dataRun) push() error {
	d.pushing.Lock()
	defer d.pushing.Unlock()
	var text strings.Builder
	err := bankFile.Execute(&text, struct {
		dataSchedule
		Registry string
		Database int32
	}{d.dataSchedule, d.cluster.Registry, d.releases.Add(1)})
	if err := errors.Join(err, d.repo.Write(map[string]string{databaseStack + "/compose.yaml": text.String()})); err != nil {
		return err
	}
	_, err = d.repo.Push("release")
	return err
}

// deploy starts the database and opens its accounts.
func (d *dataRun) deploy(ctx context.Context) error {
	repo, url, err := d.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	d.repo = &repository{Repo: repo}
	if err := d.push(); err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(d.nodes[0].Host, "source", "add", "--repo", url, "--branch", "main", "--poll", "5s", "--yes"); err != nil {
		return err
	}
	return d.await(ctx, 2*d.recovery, func() error { return d.openAccounts(ctx) })
}

// await polls until condition returns nil. On timeout it returns the condition's last error.
func (d *dataRun) await(ctx context.Context, timeout time.Duration, condition func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		err := condition()
		if err == nil || time.Now().After(deadline) || len(d.failures()) > 0 || sleep.For(ctx, pollInterval) != nil {
			return err
		}
	}
}

// play runs the workload and the checks until the events are over and the cluster has recovered.
func (d *dataRun) play(ctx context.Context, sabotage func(context.Context, *dataRun)) {
	d.logf("automatic failover: %t, file backups: %t, keep: %d", d.Automatic, d.Files, d.Keep)
	ctx, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	for _, watch := range []func(context.Context){d.watchClaims, d.watchInstances, d.watchCopies, d.watchAllWriters} {
		background.Go(func() { watch(ctx) })
	}
	// The clients need to know where the volume is. If no manager says, settle reports it.
	_ = lab.Poll(ctx, d.recovery, "a manager reports the volume", func() bool { return d.view.Load() != nil })
	for i, n := range d.nodes {
		background.Go(func() { d.supervise(ctx, n) })
		background.Go(func() { d.transferThrough(ctx, n, uint64(i)) })
	}

	if d.settle(ctx, d.bank.opened) {
		d.runEvents(ctx, d.events, d.do)
		if sabotage != nil {
			sabotage(ctx, d)
		}
		d.logf("all faults and operations have ended")
		if d.settle(ctx, time.Now()) {
			d.finalAudit(ctx)
			d.auditWindows(ctx)
		}
	}
	stop()
	background.Wait()
	d.judge()
}

// settle waits until the database accepts writes, and has a standby copy, an off-site backup and
// any recovery window that all have data from after since.
func (d *dataRun) settle(ctx context.Context, since time.Time) bool {
	var lastBackup time.Time
	var logPosition string
	err := d.await(ctx, 2*d.recovery, func() error {
		view := d.view.Load()
		switch {
		case view == nil || view.at.Before(since):
			return errors.New("no manager reports the volume")
		case view.busy():
			return errors.New("a restore, move or failover has not ended")
		case time.Since(d.bank.lastAcknowledged()) > 2*time.Second:
			return errors.New("the database accepts no writes")
		}
		newer := slices.DeleteFunc(slices.Clone(view.backups), func(b backupRecord) bool { return b.Began.Before(since) || b.Problem != "" })
		if len(newer) == 0 && time.Since(lastBackup) > retryInterval {
			d.command(ctx, "volume", "backup", volume)
			lastBackup = time.Now()
		}
		switch {
		case !slices.ContainsFunc(newer, backupRecord.uploaded):
			return errors.New("no new backup has reached the bucket")
		case !view.Standby.Usable || view.Standby.Taken.Before(since):
			return fmt.Errorf("the standby copy is not up to date: %+v", view.Standby)
		case d.Continuous:
			return d.checkWindow(ctx, since, &logPosition)
		}
		return nil
	})
	if err != nil && len(d.failures()) == 0 {
		d.failf(checkRecovery, "after %s, %v", 2*d.recovery, err)
	}
	return err == nil
}

// judge applies the checks that need the whole history, and counts what happened.
func (d *dataRun) judge() {
	if text := overlappingWriters(d.bank.transfers); text != "" {
		d.failf(checkSplitBrain, "%s", text)
	}
	if !d.sawWriter.Load() {
		d.failf(checkHarness, "the scan for writers never found the database")
	}
	d.judgePoints()
	losses := d.claims.losses()
	lost := map[int]bool{}
	for _, seen := range d.bank.contents {
		missing, err := judgeLoss(d.bank.transfers, seen, losses)
		if err != nil {
			d.failf(checkRows, "%s: %v", seen.name, err)
		}
		for _, t := range missing {
			lost[t.id] = true
		}
	}
	for _, l := range losses {
		d.count(l.kind, 1)
	}
	d.count("acknowledged transfers", len(d.bank.transfers))
	d.count("transfers lost within the stated bounds", len(lost))
}
