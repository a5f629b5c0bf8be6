package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// The migration records itself in the database's log, and then waits until the test creates a file
// there. The second step writes the page that each replica serves from its anonymous volume.
const migratingShop = `services:
  db:
    image: %[1]s/tools:1
    entrypoint: [/app]
    volumes: ["data:/data"] # keeps it on its node when the leader is killed
    x-gitswarm: {allow: [web]}
    deploy: {update_config: {monitor: 0s}}
  web:
    image: %[1]s/tools:1
    entrypoint: [/app]
    environment: {RELEASE: %[2]s}
    depends_on: [db]
    ports: ["8080:8080"]
    volumes: [/site]
    deploy: {replicas: 2, update_config: {monitor: 0s, order: start-first}}
    pre_start:
      - entrypoint: [sh, -ec]
        command:
          - |
            until timeout 2 wget -qO- http://db:8080/health; do sleep 0.2; done
            wget -qO- http://db:8080/log?text=migration-$$RELEASE
            seq -s ' ' 5000
            case $$RELEASE in
              bad) echo no such column >&2; exit 3;;
              two) until timeout 2 wget -qO- http://db:8080/file/continue 2>/dev/null; do sleep 0.2; done;;
            esac
            echo migrated to $$RELEASE
      - entrypoint: [sh, -c, "echo $$RELEASE >/site/release"]
        per_replica: true
volumes: {data: {}}
`

func TestPreStartAfterAndWindowsOrderADeployment(t *testing.T) {
	onFive.take(t)
	c := listedCluster(t, managers)
	run := func(exit int, args ...string) string { t.Helper(); return c.on(c.leader(), exit, args...) }
	wait := func(exit int, commit string, stack ...string) string {
		t.Helper()
		return run(exit, append([]string{"status", "--wait", "--revision", commit, "--timeout", "3m"}, stack...)...)
	}
	migrations := func(release string) int { return strings.Count(run(0, "logs", "shop/db"), "migration-"+release) }

	wait(0, c.pushOrdered("one", ""))
	c.expectReleases("one", "one")

	bad := c.pushOrdered("bad", "")
	expect(t, "wait", wait(2, bad), "web.pre_start[0] failed: exited 3")
	expect(t, "wait for front", wait(6, bad, "front"), "after shop, which was rolled back")
	c.expectReleases("one", "one")
	history := run(0, "history", "shop")
	if expect(t, "history", history, "no such column"); len(history) > 4<<10 {
		t.Errorf("the history has %d bytes", len(history))
	}
	expect(t, "logs", run(0, "logs", "shop/web", "--revision", bad), "no such column")

	two := c.pushOrdered("two", "")
	c.until("the migration has started", func() bool { return migrations("two") > 0 })
	c.untilPrints(c.leader(), "web.pre_start[0] is running", "status")
	c.leader().Kill()
	must(t, c.settle())
	c.expectReleases("one", "one")
	c.until("the migration may continue", func() bool {
		_, exit := c.leader().Run(t.Context(), "exec", "shop/db", "--", "touch", "/continue")
		return exit == 0
	})
	wait(0, two)
	c.expectReleases("two", "two")
	expect(t, "history", run(0, "history", "shop"), "migrated to two")

	closed := fmt.Sprintf("windows: [{days: %s}], ", time.Now().AddDate(0, 0, 3).Weekday())
	expect(t, "wait", wait(6, c.pushOrdered("three", closed)), "the next deployment window opens")
	expect(t, "plan", run(0, "plan"), "deploys after shop")
	run(0, "rollback", "shop", "--wait")
	c.expectReleases("one", "two")
	run(0, "expedite", "shop", "--reason", "urgent", "--wait")
	c.expectReleases("three", "two")
	for _, release := range []string{"one", "bad", "two", "three"} {
		if n := migrations(release); n != 1 {
			t.Errorf("the migration of %s ran %d times", release, n)
		}
	}

	cycle := "environments: {production: {stacks: [{path: shop, after: shop}]}}\n"
	must(t, os.WriteFile(filepath.Join(c.repo.Work, "gitswarm.yaml"), []byte(cycle), 0o600))
	refusal, _ := shared.Run(t.Context(), "validate", c.repo.Work)
	expect(t, "validate", refusal, "gitswarm.yaml:1", "cycle")
}

func (c *cluster) pushOrdered(release, windows string) (commit string) {
	c.t.Helper()
	must(c.t, c.repo.Write(map[string]string{
		"gitswarm.yaml":     "environments: {production: {" + windows + "stacks: [{path: shop}, {path: front, after: [shop]}]}}\n",
		"shop/compose.yaml": fmt.Sprintf(migratingShop, c.Registry, release),
		"front/compose.yaml": fmt.Sprintf(`services:
  web: {image: "%s/app:v1", environment: {APP_VERSION: %s}, ports: ["8081:8080"], deploy: {update_config: {monitor: 0s}}}
`, c.Registry, release),
	}))
	commit, err := c.repo.Push("release " + release)
	must(c.t, err)
	return commit
}

// expectReleases asks both stacks, through every node, which release they serve.
func (c *cluster) expectReleases(shop, front string) {
	c.t.Helper()
	for _, h := range c.Hosts {
		for path, want := range map[string]string{":8080/file/site/release": shop, ":8081/": "hello from " + front} {
			var body string
			c.until(h.Name+path+" responds", func() bool {
				var err error
				body, err = lab.Get(c.t.Context(), c.Client(), "http://"+h.Address+path)
				return err == nil
			})
			expect(c.t, h.Name+path, body, want)
		}
	}
}

// listedCluster forms a cluster of managers. On the shared one, a listing would remove the stacks of
// other tests.
func listedCluster(t *testing.T, nodes int) *cluster {
	c := ownCluster(t, nodes)
	must(t, c.startWith(nodes))
	must(t, c.settle())
	must(t, c.PushBase(t.Context(), "tools:1"))
	return c
}
