//go:build builds

package e2e

import (
	"fmt"
	"testing"
	"time"
)

func TestHeldCommitIsBuiltAndItsPreStartRunsInTheNewImage(t *testing.T) {
	must(t, shared.InstallBuilder(t.Context()))
	onFive.take(t)
	c := listedCluster(t, 1)
	push := func(release, windows string, exit int) string {
		t.Helper()
		must(t, c.repo.Write(map[string]string{
			"gitswarm.yaml":   "environments: {production: {" + windows + "stacks: [{path: shop}]}}\n",
			"shop/Dockerfile": fmt.Sprintf("FROM %s/tools:1\nRUN echo built-%s >/release\n", c.Registry, release),
			"shop/compose.yaml": `services:
  web:
    build: .
    volumes: [data:/data]
    deploy: {update_config: {monitor: 0s}}
    pre_start: [{command: [sh, -c, "cat /release >>/data/migrations"]}]
volumes: {data: {}}
`,
		}))
		commit, err := c.repo.Push(release)
		must(t, err)
		return c.on(c.leader(), exit, "status", "--wait", "--revision", commit, "--timeout", "5m")
	}
	expectMigrations := func(want string) {
		t.Helper()
		if got := c.on(c.leader(), 0, "exec", "shop/web", "--", "cat", "/data/migrations"); got != want {
			t.Fatalf("migrations: %q, want %q", got, want)
		}
	}
	push("one", "", 0)
	closed := fmt.Sprintf("windows: [{days: %s}], ", time.Now().AddDate(0, 0, 3).Weekday())
	expect(t, "wait", push("two", closed, 6), "window opens")
	expect(t, "build log", c.on(c.leader(), 0, "logs", "--build", "shop/web"), "built-two")
	expectMigrations("built-one\n")
	c.on(c.leader(), 0, "expedite", "shop", "--reason", "urgent", "--wait")
	expectMigrations("built-one\nbuilt-two\n")
}
