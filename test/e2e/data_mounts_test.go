package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A mountKind is one way to give a container a directory at /rows that Docker Compose would keep.
type mountKind struct {
	name       string // also the name of its stack
	data       string // what messages call its data
	image      string
	volumes    string // of the service
	declared   string // the stack's top-level volumes
	committed  string // a file in git
	perReplica bool   // Compose gives each replica its own directory
}

var mountKinds = []mountKind{
	{name: "named", data: "named/rows", image: "app", volumes: "rows:/rows", declared: "rows: {}"},
	{name: "external", data: externalVolume, image: "app", volumes: "rows:/rows", declared: "rows: {external: true, name: " + externalVolume + "}"},
	{name: "anonymous", data: "anonymous/db.rows", image: "app", volumes: "/rows", perReplica: true},
	{name: "image", data: "image/db.rows", image: declaresVolume, perReplica: true},
	{name: "relative", data: "relative/rows", image: "app", volumes: "./rows:/rows"},
	{name: "git", data: "git/rows", image: "app", volumes: "./rows:/rows", committed: "rows/logo.txt"},
	{name: "host", data: "/mnt/rows", image: "app", volumes: "/mnt/rows:/rows"},
}

// dataEvents happen to all stacks at once. Each begins with the data on the worker, and ends with the rows served.
var dataEvents = []struct {
	name      string
	run       func(*mountTable)
	movesData bool // the next event needs a new cluster
}{
	{name: "listing", run: (*mountTable).listing},
	{name: "container crash", run: (*mountTable).containerCrash},
	{name: "release", run: (*mountTable).release},
	{name: "rollback", run: (*mountTable).rollback},
	{name: "scaling", run: (*mountTable).scaling},
	{name: "rename", run: (*mountTable).rename},
	{name: "service removal", run: (*mountTable).serviceRemoval},
	{name: "stack removal", run: (*mountTable).stackRemoval},
	{name: "power cut", run: (*mountTable).powerCut},
	{name: "network cut", run: (*mountTable).networkCut},
	{name: "reboot", run: (*mountTable).reboot},
	{name: "drain", run: (*mountTable).drain, movesData: true},
	{name: "node rm", run: (*mountTable).nodeRemoval, movesData: true},
}

// TestEveryMountKeepsItsRowsThroughEveryEvent crosses mountKinds with dataEvents. In each cell, the rows are served, or
// the service waits and reports why, or the user has approved a message that names the data. The rows always come back.
func TestEveryMountKeepsItsRowsThroughEveryEvent(t *testing.T) {
	onHosts.take(t)
	table := &mountTable{cluster: &cluster{hosts: &hosts{}}}
	t.Cleanup(func() { must(t, table.close()) })
	for _, event := range dataEvents {
		t.Run(event.name, func(t *testing.T) {
			table.t = t
			defer func() {
				if t.Failed() {
					table.explain()
				}
				if t.Failed() || event.movesData {
					must(t, table.close())
				}
			}()
			table.prepare()
			table.writeRow()
			event.run(table)
			table.expectServed("afterwards")
			table.report()
		})
	}
}

func (m *mountTable) listing() {
	m.await("`volume ls` shows the data", func(c *cell) error {
		if volumes := m.on(m.manager, 0, "volume", "ls"); !c.isNamedIn(volumes) {
			return fmt.Errorf("it shows:\n%s", volumes)
		}
		return nil
	})
	m.stateless.note("is not listed")
	if volumes := m.on(m.manager, 0, "volume", "ls"); m.stateless.isNamedIn(volumes) {
		m.stateless.err = fmt.Errorf("`volume ls` shows a volume that nothing has written:\n%s", volumes)
	}
}

func (m *mountTable) containerCrash() {
	before := m.replicas()
	for _, c := range m.passing() {
		_, _ = m.get(c.port, "/exit?code=1") // the server exits before it responds
	}
	m.await("the container is replaced", func(c *cell) error {
		if now := m.replicas()[c.name]; len(now) != 1 || now[0].id == before[c.name][0].id {
			return fmt.Errorf("these run: %v", now)
		}
		return nil
	})
}

// release changes the image, and the file that is in git.
func (m *mountTable) release() {
	m.version = "v2"
	m.deployAll()
	m.expectVersion("v2")
	m.writeRow()
	m.version = "v1"
	m.deployAll()
	m.expectVersion("v1")
}

// rollback undoes a good release by command, and lets a bad one roll back automatically.
func (m *mountTable) rollback() {
	m.version = "v3"
	m.deployAll()
	m.writeRow()
	m.each(func(c *cell) error { return m.command("rollback", c.name, "--wait") })
	m.expectVersion("v1")
	m.writeRow()

	m.version = brokenVersion
	commit := m.pushAll()
	m.each(func(c *cell) error {
		if output, exit := m.waitFor(commit, c.name); exit != exitRolledBack {
			return fmt.Errorf("a bad release exits with %d:\n%s", exit, output)
		}
		return nil
	})
	m.expectVersion("v1")
	m.version = "v1"
	m.deployAll()
}

// scaling goes to two replicas, to none and back. Both replicas have written by then.
func (m *mountTable) scaling() {
	const secondsRow = "/rows/second"
	scale := func(replicas int) {
		m.each(func(c *cell) error { return m.confirmed(c, "scale", fmt.Sprint(c.name, "/db=", replicas), "--wait") })
	}
	scale(2)
	m.expectServed("with two replicas")
	m.each(func(c *cell) error { return m.command("exec", c.name+"/db.2", "--", "/app", "write", secondsRow, "2") })
	scale(1)
	m.expectServed("after scaling down")
	scale(0)
	scale(2)
	m.each(func(c *cell) error { return m.command("exec", c.name+"/db.2", "--", "/app", "cat", secondsRow) })
	scale(1)
}

func (m *mountTable) rename()         { m.detach("store") }
func (m *mountTable) serviceRemoval() { m.detach(withoutService) }
func (m *mountTable) stackRemoval()   { m.detach(withoutStack) }

// detach commits another name for the service, or its removal, approves what is asked, and reverts the commit.
func (m *mountTable) detach(service string) {
	m.service = service
	m.deployAll()
	m.await("the rows are served, or their loss was approved by name", func(c *cell) error {
		if c.approved {
			return nil
		}
		return m.serves(c)
	})
	m.service = "db"
	m.deployAll()
}

func (m *mountTable) powerCut() {
	m.outage(func() { must(m.t, m.worker.Crash()) }, m.bootWorker)
}

func (m *mountTable) networkCut() {
	m.outage(func() { must(m.t, m.worker.Cut()) }, func() { must(m.t, m.worker.Heal()) })
}

// reboot does what `node reboot` does over SSH.
func (m *mountTable) reboot() {
	m.outage(func() {
		m.on(m.manager, 0, "node", "drain", m.worker.Name, "--keep-volumes", "--yes", "--wait")
		must(m.t, m.worker.Crash())
	}, func() {
		m.bootWorker()
		m.on(m.manager, 0, "node", "activate", m.worker.Name)
	})
}

// outage takes the worker away and returns it. Meanwhile, only the stateless service may start elsewhere.
func (m *mountTable) outage(begin, end func()) {
	m.moveStatelessTo(m.worker)
	begin()
	m.expectFailover()
	m.expectServedOrWaiting()
	end()
}

func (m *mountTable) drain() {
	m.moveStatelessTo(m.worker)
	m.on(m.manager, 0, "node", "drain", m.worker.Name, "--yes", "--wait")
	m.expectFailover()
	m.expectServedOrWaiting()
	m.followStatus()
}

// nodeRemoval removes the worker and destroys its disk. The command may refuse because of data that cannot move.
// That data must then come back, and its stacks are removed before the next attempt.
func (m *mountTable) nodeRemoval() {
	m.moveStatelessTo(m.worker)
	remove := []string{"node", "rm", m.worker.Name, "--yes", "--timeout", "2m"}
	if output, exit := m.manager.Run(m.t.Context(), remove...); exit != 0 {
		m.t.Logf("node rm refuses:\n%s", output)
		_, reasons, _ := strings.Cut(output, "was not removed")
		m.expectServedOrWaiting()
		m.followStatus()
		m.expectServed("after the refusal")
		for _, c := range m.passing() {
			c.retired = c.isNamedIn(reasons)
			if c.retired {
				c.note("keeps the node in the cluster")
			}
		}
		m.deployAll()
		m.on(m.manager, 0, remove...)
	}
	must(m.t, m.worker.Wipe())
	m.expectFailover()
}

func (m *mountTable) bootWorker() {
	must(m.t, m.worker.Boot())
	startWithOwnMnt(m.t, m.worker)
	m.until("the worker is ready", func() bool { return m.connected(m.worker) })
}

// expectFailover verifies that a VOLUME that nothing has written does not tie a service to its node.
func (m *mountTable) expectFailover() {
	m.stateless.err = lab.Poll(m.t.Context(), cellTimeout, "the stateless service responds on another node", func() bool {
		_, err := m.get(m.stateless.port, "/")
		return err == nil && m.runsOn(m.stateless, m.manager)
	})
	m.stateless.note("fails over")
}
