package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// The clients of the postgres-ha scenario.
const (
	pgbenchClient  = "pgbench"
	appClient      = "application"
	attachedClient = "attached"
)

const (
	pgbenchRate  = 50 // transactions per second
	noteInterval = 250 * time.Millisecond
	dbPassword   = `it's "$ecret" \`
)

// pgbenchScript is pgbench's TPC-B-like transaction, plus a note that identifies it.
const pgbenchScript = `\set seq :seq + 1
\set aid random(1, 100000)
\set tid random(1, 10)
\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
INSERT INTO notes (note) VALUES (concat_ws('-', 'pgbench', :run, :client_id, :seq));
END;
`

// serverQuery returns a server's start time and, if it is a primary, its timeline.
const serverQuery = instanceQuery +
	", CASE WHEN pg_is_in_recovery() THEN 0 ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END"

func serverOn(n *node, rows [][]string) server {
	timeline, _ := strconv.Atoi(rows[0][1]) // the column is an int
	return server{n.Name, instanceOf(rows), timeline}
}

// A commitLog is the clients' record of what was acknowledged. It is safe for concurrent use.
type commitLog struct {
	mu      sync.Mutex
	commits []commit
}

func (l *commitLog) add(commits ...commit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commits = append(l.commits, commits...)
}

func (l *commitLog) all() []commit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.commits)
}

func (l *commitLog) last(client string) commit {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range slices.Backward(l.commits) {
		if c.client == client {
			return c
		}
	}
	return commit{}
}

// startLoad starts all clients. stop returns when they have ended.
func (r *postgresRun) startLoad(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	clients.Go(func() { r.runPgbench(ctx) })
	clients.Go(func() { r.postNotes(ctx) })
	for _, n := range r.nodes {
		clients.Go(func() { r.writeOn(ctx, n) })
	}
	return func() { cancel(); clients.Wait() }
}

// dial connects to the replica on a node, which publishes its port in host mode.
func (r *postgresRun) dial(ctx context.Context, n *node) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig("postgres://app@" + net.JoinHostPort(n.Address, databasePort) + "/app?sslmode=disable")
	if err != nil {
		return nil, err
	}
	config.Password, config.DialFunc = dbPassword, r.cluster.Dial
	return pgconn.ConnectConfig(ctx, config)
}

// rows runs one statement on a new connection.
func (r *postgresRun) rows(ctx context.Context, n *node, sql string) ([][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	conn, err := r.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	tables, err := query(ctx, conn, sql)
	if err != nil {
		return nil, err
	}
	return tables[0], nil
}

// writeOn writes to one node's replica whenever that claims to be a primary. It never follows a
// failover, and partitions do not cut it off, so two primaries would both get writes.
func (r *postgresRun) writeOn(ctx context.Context, n *node) {
	var conn *pgconn.PgConn
	for i := 0; sleep.For(ctx, noteInterval) == nil; i++ {
		attempt, cancel := context.WithTimeout(ctx, batchTimeout)
		var err error
		if conn == nil {
			conn, err = r.dial(attempt, n)
		}
		if err == nil {
			if err = r.writeIfPrimary(attempt, conn, n, fmt.Sprintf("%s-%d", n.Name, i)); err != nil {
				conn.Close(attempt)
				conn = nil
			}
		}
		cancel()
	}
	if conn != nil {
		conn.Close(ctx)
	}
}

func (r *postgresRun) writeIfPrimary(ctx context.Context, conn *pgconn.PgConn, n *node, note string) error {
	tables, err := query(ctx, conn, serverQuery)
	if err != nil {
		return err
	}
	s := serverOn(n, tables[0])
	if s.timeline == 0 {
		return nil
	}
	if newest := r.newestPrimary.Load(); newest == nil || s.timeline > newest.timeline {
		r.newestPrimary.Store(&s)
	}
	if _, err := query(ctx, conn, "INSERT INTO notes (note) VALUES ('"+note+"')"); err != nil {
		return err
	}
	r.log.add(commit{note: note, client: attachedClient, acked: time.Now(), node: n.Name, timeline: s.timeline})
	return nil
}

// postNotes sends requests to the example's application through each node in turn. It does not wait
// for responses, so a request to a dead node delays no other.
func (r *postgresRun) postNotes(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for i := 0; sleep.For(ctx, noteInterval) == nil; i++ {
		requests.Go(func() {
			note := "app-" + strconv.Itoa(i)
			if r.post(ctx, r.nodes[i%len(r.nodes)], note) == nil {
				r.log.add(commit{note: note, client: appClient, acked: time.Now()})
			}
		})
	}
}

func (r *postgresRun) post(ctx context.Context, n *node, note string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+net.JoinHostPort(n.Address, webPort), strings.NewReader(note))
	if err != nil {
		return err
	}
	response, err := r.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// pgbench runs pgbench against a node's replica, in a scratch directory.
func (r *postgresRun) pgbench(ctx context.Context, n *node, args ...string) error {
	target := "host=" + n.Address + " user=app dbname=app sslmode=disable connect_timeout=2 keepalives_idle=2 keepalives_interval=1 tcp_user_timeout=5000"
	cmd := exec.CommandContext(ctx, "pgbench", append(args, target)...)
	cmd.Dir, cmd.Env = r.scratch, append(os.Environ(), "PGPASSWORD="+dbPassword)
	return r.cluster.Within(func() error {
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("pgbench: %w: %s", err, lastLine(string(output)))
		}
		return nil
	})
}

// runPgbench runs pgbench for a few seconds at a time, because it never reconnects and writes its
// log only when it exits. Each run uses the primary that was promoted last.
func (r *postgresRun) runPgbench(ctx context.Context) {
	for run := 1; ctx.Err() == nil; run++ {
		if s := r.newestPrimary.Load(); s == nil || r.benchmark(ctx, r.node(s.node), run) != nil {
			_ = sleep.For(ctx, noteInterval) // errors are expected during faults
		}
	}
}

func (r *postgresRun) benchmark(ctx context.Context, n *node, run int) error {
	aborted := r.pgbench(context.WithoutCancel(ctx), n, "--no-vacuum", "--file=script", "--client=2", "--time=3", "--log",
		"--rate="+strconv.Itoa(pgbenchRate), "--define=seq=0", "--define=run="+strconv.Itoa(run))
	logs, _ := filepath.Glob(filepath.Join(r.scratch, "pgbench_log.*")) // the pattern is valid
	for _, file := range logs {
		text, readErr := os.ReadFile(file)
		commits, err := parsePgbenchLog(string(text), run)
		if err := errors.Join(readErr, err, os.Remove(file)); err != nil {
			r.failf(checkHarness, "%v", err)
		}
		r.log.add(commits...)
	}
	return aborted
}

// parsePgbenchLog returns the transactions that a run of pgbenchScript completed.
func parsePgbenchLog(text string, run int) (commits []commit, err error) {
	seq := map[int]int{}
	for line := range strings.Lines(text) {
		var client, number, latency, script int
		var seconds, micros int64
		if _, err := fmt.Sscan(line, &client, &number, &latency, &script, &seconds, &micros); err != nil {
			return nil, fmt.Errorf("parse pgbench's log line %q: %w", line, err)
		}
		seq[client]++
		note := fmt.Sprintf("pgbench-%d-%d-%d", run, client, seq[client])
		commits = append(commits, commit{note: note, client: pgbenchClient, acked: time.Unix(seconds, micros*1000)})
	}
	return commits, nil
}
