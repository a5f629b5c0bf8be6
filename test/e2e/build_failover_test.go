//go:build builds

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// buildCluster forms a cluster of its own. The returned function pushes the stack "shop" with a RUN step.
func buildCluster(t *testing.T, nodes, managers int) (*cluster, func(run string) (commit string)) {
	must(t, shared.InstallBuilder(t.Context()))
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	var err error
	c.Cluster, err = shared.NewCluster(nodes)
	must(t, err)
	must(t, c.PushBase(t.Context(), "base:1"))
	must(t, c.startWith(managers))
	return c, func(run string) string {
		must(t, c.repo.Write(map[string]string{
			"shop/compose.yaml": "services: {web: " + builtWeb + "}\n", "shop/Dockerfile": "FROM " + c.Registry + "/base:1\nRUN " + run + "\n",
		}))
		commit, err := c.repo.Push("build")
		must(t, err)
		return commit
	}
}

func TestBuildSurvivesLeaderCrash(t *testing.T) {
	c, push := buildCluster(t, 3, 3)
	c.on(c.leader(), 0, "status", "--wait", "--revision", push("echo one >/out"), "--timeout", "2m")
	leader, commit := c.leader(), push("echo $((6*7))th; sleep 10; echo two >/out")
	c.until("the step runs", func() bool {
		log, _ := leader.Run(t.Context(), "logs", "--build", "shop/web") // fails until the build is queued
		return strings.Contains(log, "42th")
	})
	must(t, leader.Crash())
	c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "3m")
	expect(t, "the built file", c.on(c.leader(), 0, "exec", "shop/web", "--", "cat", "/out"), "two")
}

// The rebuild uses the deployed commit, although the branch has moved on to one that does not build.
func TestBuildIsRepeatedWhenItsImageIsLost(t *testing.T) {
	c, push := buildCluster(t, 2, 1)
	manager, worker := c.Hosts[0], c.Hosts[1]
	c.on(manager, 0, "node", "drain", manager.Name)
	c.on(manager, 0, "status", "--wait", "--revision", push("echo one >/out; cat /proc/uptime >/unique"), "--timeout", "2m")
	c.on(manager, 2, "status", "--wait", "--revision", push("false"), "--timeout", "2m")
	must(t, worker.Crash())
	c.on(manager, 0, "node", "activate", manager.Name)
	must(t, lab.Poll(t.Context(), 4*time.Minute, "the service runs again", func() bool {
		if len(running(t, manager)) == 0 {
			return false
		}
		text, exit := manager.Run(t.Context(), "exec", "shop/web", "--", "cat", "/out")
		return exit == 0 && strings.Contains(text, "one")
	}))
}
