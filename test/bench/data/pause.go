package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	megabytesPerScale = 15              // of a pgbench database
	loadBetweenSyncs  = 5 * time.Second // of pgbench
)

const postgresKeys = `image: %s/postgres:debian
    environment: {POSTGRES_PASSWORD: bench, PGUSER: postgres, PGOPTIONS: -cjit=off}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, start_period: 5m, start_interval: 300ms}`

// checkDatabase prints "t" if the database is intact and has whole transactions of pgbench.
const checkDatabase = `pg_amcheck --install-missing --heapallindexed postgres
psql -Atc 'select sum(delta) = (select sum(abalance) from pgbench_accounts)
	and sum(delta) = (select sum(tbalance) from pgbench_tellers)
	and sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history'`

// pauses measures how long syncs freeze PostgreSQL under pgbench, and then checks the last copy.
func (b *bench) pauses(ctx context.Context, s *site) error {
	note("pause on %s: filling the database", s.fileSystem)
	err := s.PushSoftware(ctx, "postgres")
	if err == nil {
		err = s.deploy(ctx, fmt.Sprintf(postgresKeys, s.Registry), "{standby: {interval: 24h, max_pause: 1m}}")
	}
	if err == nil {
		_, err = s.exec(ctx, b.fill())
	}
	if err == nil {
		err = s.sync(ctx)
	}
	if err != nil {
		return err
	}
	pauses, err := b.pausesUnderLoad(ctx, s)
	if err != nil {
		return err
	}
	goal := map[string]string{"xfs": "< 500 ms"}[s.fileSystem]
	b.row(fmt.Sprintf("pause of a %s PostgreSQL under pgbench, on %s", bytesize.Text(b.size*megabyte), s.fileSystem), pauses.Text("ms"), "", "", goal)
	return s.checkStandby(ctx)
}

func (b *bench) pausesUnderLoad(ctx context.Context, s *site) (pauses stats.Samples, err error) {
	load, stop := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		text, _ := s.manager.Run(load, "exec", service, "--", "pgbench", "--no-vacuum", "--client", "4", "--time", "86400")
		stop(fmt.Errorf("pgbench has ended: %s", text))
	}()
	defer func() { stop(nil); <-ended }()
	for round := range b.rounds {
		note("pause on %s, round %d of %d", s.fileSystem, round+1, b.rounds)
		if sleep.For(load, loadBetweenSyncs) != nil {
			break
		}
		if err := s.sync(ctx); err != nil {
			return nil, err
		}
		record, err := s.record(ctx)
		if err != nil {
			return nil, err
		}
		pauses = append(pauses, record.Standby.Pause*1000)
	}
	return pauses, context.Cause(load)
}

// checkStandby cuts the power of the database's node, and checks the database that starts from the
// standby copy.
func (s *site) checkStandby(ctx context.Context) error {
	if err := s.from.Crash(); err != nil {
		return err
	}
	if err := s.awaitDown(ctx, s.from); err != nil {
		return err
	}
	if _, err := s.run(ctx, "volume", "failover", volume, "--yes"); err != nil {
		return err
	}
	text, err := s.exec(ctx, checkDatabase)
	if err == nil && strings.TrimSpace(text) != "t" {
		err = fmt.Errorf("the standby copy is not consistent: %q", text)
	}
	return err
}
