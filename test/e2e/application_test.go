package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const guestbookPort = 8090

// application is the guestbook stack on a cluster of three managers, under continuous load.
type application struct {
	*cluster
	*loadGenerator
	stack guestbook
}

// TestRealApplicationLosesNoRowsOrRequests runs PostgreSQL, Redis, nginx and a web application with
// a worker and migrations. It takes them through rolling updates, rollbacks, a drain and node
// failures. A request may fail only in these cases:
//
//   - A broken release served it.
//   - It was sent to a crashed node before the failure was detected.
//   - It needed the database while the database's node was down.
func TestRealApplicationLosesNoRowsOrRequests(t *testing.T) {
	a := startApplication(t)
	a.deployTenReleases()
	a.interruptExecs()
	a.restartDatabaseDaemon()
	a.drainNode()
	a.crashOtherNode()
	a.expectNoCrash("")
	a.crashDatabaseNode()
	a.expectEveryRow(a.stopLoad(t))
}

// newManagerCluster starts a cluster of three managers.
func newManagerCluster(t *testing.T) *cluster {
	t.Helper()
	c := newImageCluster(t, managers, managers)
	must(t, c.settle())
	return c
}

// newSoftwareCluster is like newManagerCluster, and pushes images with lab.PushSoftware.
func newSoftwareCluster(t *testing.T, images ...string) *cluster {
	t.Helper()
	c := newManagerCluster(t)
	must(t, c.PushSoftware(t.Context(), images...))
	return c
}

// startApplication starts a cluster, deploys the first guestbook release and starts the load.
func startApplication(t *testing.T) *application {
	t.Helper()
	c := newSoftwareCluster(t)
	a := &application{cluster: c, stack: guestbook{
		Registry: c.Registry, Port: guestbookPort, Release: 1, Greeting: "hello", Schema: 1, Workers: 1, Memory: "32mb", Database: "db",
	}}
	began := time.Now()
	a.deployRelease("first start", a.stack, 0)
	t.Logf("first start: %s", time.Since(began).Round(100*time.Millisecond))
	a.loadGenerator = c.startLoad(guestbookPort)
	return a
}

// deployRelease pushes a release and checks the exit code of `status --wait`.
func (a *application) deployRelease(name string, release guestbook, want int) {
	a.t.Helper()
	must(a.t, a.repo.Write(release.files()))
	commit, err := a.repo.Push("guestbook: " + name)
	must(a.t, err)
	a.on(a.leader(), want, "status", "--wait", "--revision", commit, "--timeout", "4m")
	if want == 0 {
		a.stack = release
	}
}

// deployTenReleases deploys ten releases, two of which are broken and roll back automatically.
func (a *application) deployTenReleases() {
	a.t.Helper()
	const healthy, rolledBack = 0, 2
	for i, release := range []struct {
		name      string
		change    func(*guestbook)
		want      int
		tolerates func(failure) bool
	}{
		{"new web version", func(g *guestbook) { g.Release++ }, healthy, noFailures},
		{"new nginx config", func(g *guestbook) { g.Greeting = "good morning" }, healthy, noFailures},
		{"web version that never becomes healthy", func(g *guestbook) { g.Release++; g.Database = "localhost" }, rolledBack, noFailures},
		{"migration", func(g *guestbook) { g.Release++; g.Schema++ }, healthy, noFailures},
		{"more workers", func(g *guestbook) { g.Workers++ }, healthy, noFailures},
		{"web version that crashes on its first request", func(g *guestbook) { g.Release++; g.Broken = true }, rolledBack, causedByBrokenRelease},
		{"new cache settings", func(g *guestbook) { g.Memory = "48mb" }, healthy, noFailures},
		{"another migration", func(g *guestbook) { g.Schema++ }, healthy, noFailures},
		{"fewer workers", func(g *guestbook) { g.Workers-- }, healthy, noFailures},
		{"everything but the database", func(g *guestbook) { g.Release++; g.Greeting, g.Memory = "good night", "64mb" }, healthy, noFailures},
	} {
		next := a.stack
		release.change(&next)
		name := fmt.Sprintf("release %d, %s", i+1, release.name)
		a.beginPhase(name, release.tolerates)
		a.deployRelease(name, next, release.want)
	}
}

// causedByBrokenRelease reports whether the broken web application rejected the request, or exited
// while it was in flight.
func causedByBrokenRelease(f failure) bool {
	return strings.HasPrefix(f.reason, "500 ") && strings.HasSuffix(f.reason, ": broken") || strings.HasPrefix(f.reason, "502 ")
}

// interruptExecs interrupts commands in the database container in three ways: by closing the output
// pipe, by a signal to the client, and by a health check timeout.
func (a *application) interruptExecs() {
	a.t.Helper()
	a.beginPhase("interrupted execs in the database", noFailures)
	from := a.others(a.hostOf("db"))[0]
	output, err := from.Exec(a.t.Context(), "bash", "-c", a.Bin+` exec guestbook/db -- psql -U guests -c "SELECT generate_series(1, 1000000)" | head -n 1`)
	must(a.t, err)
	expect(a.t, "the first line", output, "generate_series")

	const count = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep(9)%'"
	query, err := from.Spawn("exec", nil, a.Bin, "exec", "guestbook/db", "--", "sh", "-c", "psql -U guests -c 'SELECT pg_sleep(9)'; true")
	must(a.t, err)
	a.until("the query runs", func() bool { return a.sql(count) == "1" })
	must(a.t, syscall.Kill(query.PID(), syscall.SIGINT))

	a.on(from, 0, "exec", "guestbook/db", "--", "touch", "/tmp/hang")
	a.until("three health checks have timed out", func() bool {
		return strings.Count(a.on(from, 0, "exec", "guestbook/db", "--", "cat", "/tmp/hang"), "\n") > 3
	})
	a.on(from, 0, "exec", "guestbook/db", "--", "rm", "/tmp/hang")
	query.Kill()
}

// restartDatabaseDaemon restarts the daemon on the database's node, once gracefully and once with
// SIGKILL.
func (a *application) restartDatabaseDaemon() {
	a.t.Helper()
	defer a.allowSlowRestarts()()
	h := a.hostOf("db")
	for how, end := range map[string]func(){"stopped": h.Stop, "killed": h.Kill} {
		a.beginPhase("the database's daemon is "+how, noFailures)
		end()
		must(a.t, h.StartDaemon(a.t.Context()))
		a.until(h.Name+" has reconnected", func() bool { return a.connected(h) })
		a.waitHealthy()
	}
}

// drainNode drains a node that does not run the database.
func (a *application) drainNode() {
	a.t.Helper()
	h := a.others(a.hostOf("db"))[0]
	a.beginPhase(h.Name+" is drained", noFailures)
	a.on(h, 0, "node", "drain", h.Name, "--wait", "--timeout", "3m")
	a.waitHealthy()
	a.on(h, 0, "node", "activate", h.Name)
}

// crashOtherNode powers off a node that does not run the database, then boots it.
func (a *application) crashOtherNode() {
	a.t.Helper()
	h := a.others(a.hostOf("db"))[1]
	a.beginPhase(h.Name+" has lost power", anyFailure)
	a.crashNode(h)
	a.beginPhase(h.Name+" is marked down", noFailures)
	a.waitHealthy()
	a.bootNode(h)
}

// crashDatabaseNode powers off the node that has the database's volume, then boots it.
func (a *application) crashDatabaseNode() {
	a.t.Helper()
	h := a.hostOf("db")
	a.beginPhase("the database's node has lost power", anyFailure)
	a.crashNode(h)
	a.beginPhase("the database's node is marked down", func(f failure) bool { return f.write })
	pause(a.t, 2*time.Second)
	a.bootNode(h)
	a.waitHealthy()
	a.beginPhase("the database is back", noFailures)
	pause(a.t, 2*time.Second)
	a.expectNoCrash("database system was not properly shut down")
}

// crashNode powers off h and waits until the cluster marks it down.
func (a *application) crashNode(h *lab.Host) {
	a.t.Helper()
	must(a.t, h.Crash())
	a.waitNodeState(h, "down")
	a.setNodes(a.others(h)...)
}

// bootNode boots h and waits until it is ready.
func (a *application) bootNode(h *lab.Host) {
	a.t.Helper()
	must(a.t, h.Boot())
	must(a.t, h.StartDaemon(a.t.Context()))
	a.waitNodeState(h, "ready")
	a.setNodes(a.Hosts...)
}

// waitNodeState waits until another node reports h in the given state.
func (a *application) waitNodeState(h *lab.Host, state string) {
	a.t.Helper()
	a.until(h.Name+" is "+state, func() bool {
		nodes, err := a.others(h)[0].Nodes(a.t.Context())
		return err == nil && nodes[h.Name].State == state
	})
}

// waitHealthy waits until all replicas of every service are healthy.
func (a *application) waitHealthy() {
	a.t.Helper()
	a.on(a.leader(), 0, "status", "guestbook", "--wait", "--timeout", "3m")
}

// hostOf returns the host that runs the first healthy replica of a guestbook service.
func (a *application) hostOf(service string) *lab.Host {
	a.t.Helper()
	return a.runsOn("guestbook/" + service)
}

// runsOn returns the host that runs a single-replica service.
func (c *cluster) runsOn(service string) *lab.Host {
	c.t.Helper()
	for _, task := range c.tasks(service) {
		for _, h := range c.Hosts {
			if task.State == "healthy" && task.Excused == "" && task.Hostname == h.Name {
				return h
			}
		}
	}
	c.t.Fatalf("no node runs %s", service)
	return nil
}

// sql runs a query with psql in the database container.
func (a *application) sql(query string) string {
	a.t.Helper()
	return strings.TrimSpace(a.on(a.leader(), 0, "exec", "guestbook/db", "--", "psql", "-U", "guests", "-tAc", query))
}

// expectNoCrash checks the PostgreSQL log for crashes. After a power loss, pass the message that
// PostgreSQL logs in that case. The log must then contain that message.
func (a *application) expectNoCrash(powerLoss string) {
	a.t.Helper()
	log := a.on(a.leader(), 0, "logs", "guestbook/db", "--no-prefix")
	expect(a.t, "PostgreSQL's log", log, "database system is ready to accept connections", powerLoss)
	for line := range strings.Lines(log) {
		for _, marker := range []string{"terminated by signal", "terminating any other active server processes", "was not properly shut down", "PANIC"} {
			if strings.Contains(line, marker) && (powerLoss == "" || !strings.Contains(line, powerLoss)) {
				a.t.Errorf("PostgreSQL logged a crash: %s", line)
			}
		}
	}
}

// expectEveryRow checks that every acknowledged name is stored, and waits until the worker has
// processed all rows.
func (a *application) expectEveryRow(written []string) {
	a.t.Helper()
	stored := strings.Fields(a.sql("SELECT name FROM guests"))
	slices.Sort(stored)
	for _, name := range written {
		if _, found := slices.BinarySearch(stored, name); !found {
			a.t.Errorf("%s was acknowledged and is lost", name)
		}
	}
	a.until("the worker has processed all rows", func() bool { return a.sql("SELECT count(*) FROM guests WHERE NOT greeted") == "0" })
}
