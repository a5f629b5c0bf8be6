package e2e

import (
	"regexp"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var planID = regexp.MustCompile(`gitswarm approve ([0-9a-z-]+)`)

// TestInstallationCommandsWork follows the guide: it deploys from git, joins a manager and a worker,
// and uninstalls every node.
func TestInstallationCommandsWork(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	var err error
	c.Cluster, err = shared.NewCluster(3)
	must(t, err)
	must(t, c.PushApp("v1"))
	for _, h := range c.Hosts {
		must(t, h.StartDaemon(t.Context()))
	}
	m := newWalkthrough(c, page("guides/installation.md"))
	m.createCluster(c.Hosts[0], c.Hosts[1], c.Hosts[2])
	uninstall := m.remaining["Uninstall"]
	for _, h := range c.Hosts {
		m.remaining["Uninstall"] = uninstall
		m.runNext(h, "Uninstall", "systemctl disable --now gitswarm && gitswarm leave --force", 0)
		if left, err := h.Containers(); err != nil || len(left) > 0 {
			t.Errorf("%s still runs %v: %v", h.Name, left, err)
		}
	}
	must(t, c.Hosts[0].StartDaemon(t.Context()))
	m.runLine(c.Hosts[0], "gitswarm init", 0, "") // nothing of the old cluster is in the way
	delete(m.remaining, "Install")                // the lab provides the binaries
	m.expectAllRun()
}

func (m *walkthrough) createCluster(first, manager, worker *lab.Host) {
	m.t.Helper()
	const section = "Create a cluster"
	repo, url, err := m.NewRepo("team")
	must(m.t, err)
	must(m.t, repo.Write(map[string]string{"web/compose.yaml": "services: {web: {image: " + m.Registry + "/app:v1, ports: ['8080:8080']}}\n"}))
	_, err = repo.Push("web")
	must(m.t, err)
	m.substitutions["10.0.0.1"], m.substitutions["https://git.example.org/team/stacks.git"] = first.Address, url

	plan := planID.FindStringSubmatch(m.runNext(first, section, "gitswarm init --advertise", 0))
	if plan == nil {
		m.t.Fatal("init printed no plan ID")
	}
	m.substitutions["PLAN"] = plan[1]
	m.runNext(first, section, "gitswarm approve", 0)
	expect(m.t, "the web server", m.runLine(first, "curl -sS http://localhost:8080", 0, ""), "v1")

	m.runLine(manager, joinLine(m.runNext(first, section, "gitswarm node join-token manager", 0)), 0, "")
	m.runLine(worker, joinLine(m.runNext(first, section, "gitswarm node join-token worker", 0)), 0, "")
	m.waitForOutput(manager, "gitswarm status", "2/2 managers")
	m.waitForOutput(worker, "curl -sS http://localhost:8080", "v1")
}
