package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var planID = regexp.MustCompile(`gitswarm approve ([0-9a-z-]+)`)

// TestInstallationCommandsWork follows the guide: it sets up one node, uninstalls gitswarm,
// and then forms a cluster of two managers and two workers.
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
	c.Cluster, err = shared.NewCluster(4)
	must(t, err)
	must(t, c.PushApp("v1"))
	must(t, c.PushApp("v2"))
	for _, h := range c.Hosts {
		must(t, h.StartDaemon(t.Context()))
	}
	m := newWalkthrough(c, page("guides/installation.md"))
	m.substitutions = map[string]string{"nginx:1.27": c.Registry + "/app:v1", "8080:80": "8080:8080", "/srv/stacks.git": m.dir + "/stacks.git"}
	m.runSingleNode(c.Hosts[0])
	m.uninstall(c.Hosts[0])
	m.runMultiNode(c.Hosts)
	delete(m.remaining, "Install") // the lab provides the binaries
	m.expectAllRun()
}

func (m *walkthrough) runSingleNode(h *lab.Host) {
	m.t.Helper()
	const one = "Deploy on a single node"
	m.runLine(h, m.substitute(m.blocks[one][0]), 0, "")
	plan := planID.FindStringSubmatch(m.runNext(h, one, "gitswarm init --repo", 0))
	if plan == nil {
		m.t.Fatal("init printed no plan ID")
	}
	m.substitutions["PLAN"] = plan[1]
	m.runNext(h, one, "gitswarm approve", 0)
	expect(m.t, "the web server", m.runLine(h, "curl -sS http://localhost:8080", 0, ""), "v1")

	m.runLine(h, "cd stacks && sed -i s/app:v1/app:v2/ web/compose.yaml && git -c user.name=me -c user.email=me@example.org commit -qam 'web: another image' && git push -q origin HEAD:main", 0, "")
	expect(m.t, "status --watch output", m.runNextBriefly(h, one, "gitswarm status --watch"), "web")
	m.waitForOutput(h, "gitswarm status", "1/1 stacks healthy")
	m.waitForOutput(h, "curl -sS http://localhost:8080", "v2")
	m.runNextBriefly(h, one, "gitswarm logs -f web")
	expect(m.t, "the history", m.runNext(h, one, "gitswarm stack history web", 0), "another image")
	m.runNext(h, one, "gitswarm rollback web", 0)
	m.waitForOutput(h, "curl -sS http://localhost:8080", "v1")
}

func (m *walkthrough) uninstall(h *lab.Host) {
	m.t.Helper()
	m.runNext(h, "Uninstall", "systemctl disable --now gitswarm && gitswarm leave --force", 0)
	must(m.t, h.StartDaemon(m.t.Context()))
}

func (m *walkthrough) runMultiNode(hosts []*lab.Host) {
	m.t.Helper()
	const three = "Create a cluster"
	first, second, w1, w2 := hosts[0], hosts[1], hosts[2], hosts[3]
	repo, url, err := m.NewRepo("team")
	must(m.t, err)
	must(m.t, repo.Write(map[string]string{"web/compose.yaml": strings.ReplaceAll("services: {web: {image: REGISTRY/app:v1, deploy: {replicas: 4}}}\n", "REGISTRY", m.Registry)}))
	_, err = repo.Push("web")
	must(m.t, err)
	m.substitutions["10.0.0.1"], m.substitutions["w1"], m.substitutions["w2"] = first.Address, w1.Name, w2.Name
	m.substitutions["https://git.example.org/team/stacks.git"] = url

	m.runNext(first, three, "gitswarm init --advertise", 0)
	m.runLine(second, joinLine(m.runNext(first, three, "gitswarm node join-token manager", 0)), 0, "")
	worker := joinLine(m.runNext(first, three, "gitswarm node join-token worker", 0))
	m.runLine(w1, worker, 0, "")
	m.runLine(w2, worker, 0, "")
	m.remaining[three] = slices.DeleteFunc(m.remaining[three], func(line string) bool {
		return strings.HasPrefix(line, "gitswarm node add") // needs sshd; covered by make test-packages
	})
	m.waitForOutput(second, "gitswarm node ls", w2.Name)
	m.runNext(second, three, "gitswarm node ls", 0)
	plan := planID.FindStringSubmatch(m.runNext(second, three, "gitswarm init --repo", 0))
	if plan == nil {
		m.t.Fatal("init printed no plan ID")
	}
	m.runLine(second, "gitswarm approve "+plan[1]+" --wait", 0, "")
	m.runNext(first, three, "gitswarm node drain", 0)
	m.runNext(first, three, "gitswarm node activate", 0)
	m.runNext(first, three, "gitswarm node promote", 0)
	m.runNextWithInput(first, three, "gitswarm cluster backup", 0, "a key of sixteen words\n")
	m.waitForOutput(first, "gitswarm status", "3/3 managers")
}
