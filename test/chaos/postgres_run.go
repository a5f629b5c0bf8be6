package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	patroniTTL       = 20 * time.Second // as in the example
	patroniPort      = "8008"
	postgresReplicas = 3
	postgresService  = databaseStack + "/db"
)

// A postgresRun tests examples/postgres-ha.
type postgresRun struct {
	*run
	stacks    *lab.Repo
	scratch   string // for pgbench's script and logs
	http      *http.Client
	maxOutage time.Duration

	log           commitLog
	newestPrimary atomic.Pointer[server]

	servers []server                 // when the database was last complete
	members []member                 // likewise
	pauses  map[kind][]time.Duration // the longest pause of writes in each step
}

// A member is an entry of Patroni's /cluster endpoint.
type member struct{ Name, Role, State string }

func (s *suite) runPostgresSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (*timeline, string) {
	r := &postgresRun{
		run:       &run{timeline: newTimeline(live), recovery: 3 * s.recovery},
		maxOutage: patroniTTL + s.failoverMargin, pauses: map[kind][]time.Duration{},
	}
	return r.execute(ctx, s, seed, nodes, func() (err error) {
		if r.scratch, err = os.MkdirTemp(s.lab.Dir, "pgbench-"); err != nil {
			return err
		}
		if err := r.setUp(ctx, s); err != nil {
			return err
		}
		steps := slices.DeleteFunc(postgresSchedule(seed, s.rounds), func(e event) bool { return slices.Contains(s.without, e.kind) })
		return r.play(ctx, steps)
	})
}

func (r *postgresRun) setUp(ctx context.Context, s *suite) error {
	r.http = &http.Client{Timeout: 2 * batchTimeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: r.cluster.Dial}}
	repo, url, err := r.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	r.stacks = repo
	if err := errors.Join(r.cluster.CopyPostgresHA(ctx, filepath.Join(repo.Work, databaseStack)), r.formCluster(ctx, s)); err != nil {
		return err
	}
	for _, role := range []string{"superuser", "replication", "app"} {
		if text, exit := r.nodes[0].RunWith(ctx, strings.NewReader(dbPassword), "secret", "set", "postgres_"+role+"_password"); exit != 0 {
			return errors.New(text)
		}
	}
	const ports = "    ports: [{target: %[1]s, published: %[1]s, mode: host}, {target: %[2]s, published: %[2]s, mode: host}]\n"
	commit, err := r.pushEdit("compose.yaml", "\n  db:\n", fmt.Sprintf(ports, databasePort, patroniPort))
	if err != nil {
		return err
	}
	r.logf("deploying examples/postgres-ha on %d nodes", len(r.nodes))
	if err := r.gitswarm(ctx, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes"); err != nil {
		return err
	}
	if err := errors.Join(r.awaitRollout(ctx, commit), r.awaitComplete(ctx)); err != nil {
		return err
	}
	script := os.WriteFile(filepath.Join(r.scratch, "script"), []byte(pgbenchScript), 0o600)
	return errors.Join(script, r.pgbench(ctx, r.primary(), "--initialize", "--init-steps=dtGp"))
}

// pushEdit inserts text into a file of the example, and pushes it.
func (r *postgresRun) pushEdit(name, after, text string) (commit string, err error) {
	name = filepath.Join(databaseStack, name)
	content, err := os.ReadFile(filepath.Join(r.stacks.Work, name))
	head, tail, found := strings.Cut(string(content), after)
	if !found {
		return "", errors.Join(err, fmt.Errorf("%s does not contain %q", name, after))
	}
	if err := r.stacks.Write(map[string]string{name: head + after + text + tail}); err != nil {
		return "", err
	}
	return r.stacks.Push("Edit " + name)
}

func (r *postgresRun) primary() *node { return r.node(primaryOf(r.servers).node) }

// awaitComplete waits until the database could survive the next fault: it has a primary and two
// standbys, one of them synchronous, and gitswarm reports it as healthy.
func (r *postgresRun) awaitComplete(ctx context.Context) error {
	return r.await(ctx, func() error {
		if err := r.inspect(ctx); err != nil {
			return err
		}
		if p := r.manager().status(ctx); !p.allNodesReady() || p.stack(databaseStack).Runtime != "healthy" {
			return fmt.Errorf("gitswarm status reports %+v", p)
		}
		return nil
	})
}

// inspect updates servers and members, and returns an error if a replica is missing.
func (r *postgresRun) inspect(ctx context.Context) error {
	r.servers = nil
	var failures []error
	for _, n := range r.nodes {
		rows, err := r.rows(ctx, n, serverQuery)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		r.servers = append(r.servers, serverOn(n, rows))
	}
	if len(r.servers) != postgresReplicas || r.primary() == nil {
		return errors.Join(append(failures, fmt.Errorf("the servers are %v", r.servers))...)
	}
	rows, err := r.rows(ctx, r.primary(), "SELECT pid FROM pg_stat_replication WHERE application_name LIKE 'db_'")
	if err != nil || len(rows) != postgresReplicas-1 {
		return errors.Join(err, fmt.Errorf("%d standbys are connected to %s", len(rows), r.primary().Name))
	}
	body, err := lab.Get(ctx, r.http, "http://"+net.JoinHostPort(r.primary().Address, patroniPort)+"/cluster")
	if err != nil {
		return err
	}
	var cluster struct{ Members []member }
	err = json.Unmarshal([]byte(body), &cluster)
	if r.members = cluster.Members; err != nil || r.memberWith("leader") == "" || r.memberWith("sync_standby") == "" || r.memberWith("replica") == "" {
		return errors.Join(err, fmt.Errorf("the members are %v", r.members))
	}
	return nil
}

// memberWith returns the name of the running member with a role, or "".
func (r *postgresRun) memberWith(role string) string {
	for _, m := range r.members {
		if m.Role == role && (m.State == "running" || m.State == "streaming") {
			return m.Name
		}
	}
	return ""
}

// awaitWrites waits until every kind of client has had a write acknowledged after a time.
func (r *postgresRun) awaitWrites(ctx context.Context, since time.Time) error {
	return r.await(ctx, func() error {
		for _, client := range []string{attachedClient, pgbenchClient, appClient} {
			if !r.log.last(client).acked.After(since) {
				return fmt.Errorf("the %s client cannot write", client)
			}
		}
		return nil
	})
}

// play runs the steps one at a time under load, and checks the database after each.
func (r *postgresRun) play(ctx context.Context, steps []event) error {
	ctx, stop := context.WithCancel(ctx)
	var supervisors sync.WaitGroup
	defer supervisors.Wait()
	defer stop()
	for _, n := range r.nodes {
		supervisors.Go(func() { r.supervise(ctx, n) })
	}
	stopLoad := r.startLoad(ctx)
	defer stopLoad()
	defer r.summarize()
	if err := r.awaitWrites(ctx, time.Now()); err != nil {
		return err
	}
	for _, e := range steps {
		if e.kind == opRestore { // it discards the writes after its backup, so it is the last step
			stopLoad()
			return errors.Join(r.restore(ctx), r.awaitComplete(ctx), r.audit(ctx))
		}
		if err := r.step(ctx, e); err != nil {
			return fmt.Errorf("%s: %w", e.kind, err)
		}
	}
	stopLoad()
	return r.audit(ctx)
}

func (r *postgresRun) step(ctx context.Context, e event) error {
	if err := errors.Join(r.prepare(ctx, e), sleep.For(ctx, e.at)); err != nil {
		return err
	}
	before, began := r.servers, time.Now()
	if err := r.do(ctx, e); err != nil {
		return err
	}
	if err := r.awaitComplete(ctx); err != nil {
		return err
	}
	ended := time.Now()
	if err := r.awaitWrites(ctx, ended); err != nil {
		return err
	}

	commits := r.log.all()
	bench, app := longestPause(commits, pgbenchClient, began, ended), longestPause(commits, appClient, began, ended)
	r.pauses[e.kind] = append(r.pauses[e.kind], max(bench, app))
	r.logf("%s: pgbench paused for %.1fs and the application for %.1fs; the primary is %s", e.kind, bench.Seconds(), app.Seconds(), primaryOf(r.servers))
	if max(bench, app) > r.maxOutage {
		r.failf(checkSlowFailover, "writes paused for %.1fs after %s; the limit is %s", max(bench, app).Seconds(), e.kind, r.maxOutage)
	}
	switch e.kind {
	case faultKill, lossLeader, opUpgrade:
		r.expect(checkNeedlessFailover, failedOver(before, r.servers))
	case opSwitchover: // patronictl exits with 0 even if Patroni refuses
		if primaryOf(before) == primaryOf(r.servers) {
			return fmt.Errorf("the primary is still %s after the switchover", primaryOf(before))
		}
	case opDatabaseRelease:
		r.expect(checkUpdateOrder, misorderedUpdate(before, r.servers))
	}
	return r.audit(ctx)
}

// audit compares the primary's rows with everything that was acknowledged so far.
func (r *postgresRun) audit(ctx context.Context) error {
	commits := r.log.all()
	r.expect(checkSplitBrain, overlappingPrimaries(commits))
	return r.await(ctx, func() error {
		rows, err := r.rows(ctx, r.primary(), "SELECT note FROM notes")
		if err != nil {
			return err
		}
		stored := make(map[string]bool, len(rows))
		for _, row := range rows {
			stored[row[0]] = true
		}
		r.expect(checkRows, lostCommits(commits, stored))
		return nil
	})
}

func (r *postgresRun) summarize() {
	for _, k := range slices.Sorted(maps.Keys(r.pauses)) {
		pauses := slices.Sorted(slices.Values(r.pauses[k]))
		r.count(string(k), len(pauses))
		r.summary += fmt.Sprintf("\n     %-17s %2d times, writes paused for %4.1fs (median) and at most %4.1fs",
			k, len(pauses), pauses[len(pauses)/2].Seconds(), pauses[len(pauses)-1].Seconds())
	}
	r.summary += "\n     "
	r.count("acknowledged transactions", len(r.log.all()))
	if len(r.failures()) > 0 {
		r.logf("%s", r.summary)
	}
}
