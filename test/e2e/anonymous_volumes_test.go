package e2e

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestImageVolumeKeepsItsDataUntilANamedVolumeTakesItOver(t *testing.T) {
	config := v1.Config{Entrypoint: []string{"/app"}, Env: []string{"PATH=/"}, Volumes: map[string]struct{}{"/rows": {}}}
	must(t, shared.Push("declares:1", config))
	stack := func(release, replicas int) map[string]string {
		return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  db:
    image: REGISTRY/declares:1
    environment: {RELEASE: "%d"}
    stop_grace_period: 1s
    deploy: {replicas: %d, update_config: {monitor: 0s, order: start-first}}
`, release, replicas)}
	}
	w := settled(t, stack(1, 1))
	expect(t, "the warnings", w.run(0, "status", "shop"), "the old container stops before the new one starts")
	w.in("shop/db", "write", "/rows/note", "kept")
	w.run(0, "restart", "shop", "--wait")
	w.run(0, "stop", "shop")
	w.run(0, "start", "shop", "--wait")
	w.wait(w.push(stack(2, 1)), 0)
	w.run(0, "rollback", "shop", "--wait")
	expect(t, "what it had written", w.in("shop/db", "cat", "/rows/note"), "kept")

	expect(t, "the volumes", w.run(0, "volume", "ls"), "shop/db.rows")
	w.wait(w.push(stack(3, 0)), 0)
	w.wait(w.push(stack(3, 1)), 0)
	expect(t, "what it had written before it was scaled to 0", w.in("shop/db", "cat", "/rows/note"), "kept")

	w.wait(w.push(map[string]string{"shop/compose.yaml": strings.Replace(stack(4, 1)["shop/compose.yaml"], "    stop_grace", "    volumes: [rows:/rows]\n    stop_grace", 1) + "volumes: {rows: {}}\n"}), 0)
	expect(t, "what a named volume at its path has", w.in("shop/db", "cat", "/rows/note"), "kept")
	w.wait(w.push(stack(5, 1)), 6)
}

func TestAnonymousVolumeSurvivesARebootAndMovesWithItsReplica(t *testing.T) {
	c := newImageCluster(t, 2, 1)
	manager, worker := c.Hosts[0], c.Hosts[1]
	run := func(args ...string) string { t.Helper(); return c.on(manager, 0, args...) }
	deploy := func(release int) {
		t.Helper()
		must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(
			"services: {db: {image: %s/app:v1, environment: {RELEASE: %d}, volumes: [/rows], stop_grace_period: 1s, %s}}\n", c.Registry, release, instant)}))
		commit, err := c.repo.Push("release")
		must(t, err)
		run("status", "--wait", "--revision", commit, "--timeout", "2m")
	}
	note := func() (string, bool) {
		text, exit := manager.Run(t.Context(), "exec", "shop/db", "--", "/app", "cat", "/rows/note")
		return text, exit == 0
	}
	moveTo := func(to, from *lab.Host) {
		t.Helper()
		run("node", "drain", from.Name, "--wait")
		c.until("the replica runs on "+to.Name, func() bool { return len(running(t, to)) == 1 && len(running(t, from)) == 0 })
		run("status", "--wait", "--timeout", "2m")
		run("node", "activate", from.Name)
		if text, _ := note(); !strings.Contains(text, "kept") {
			t.Errorf("on %s, the replica has %q", to.Name, text)
		}
	}

	run("node", "drain", worker.Name)
	deploy(1)
	run("exec", "shop/db", "--", "/app", "write", "/rows/note", "kept")
	must(t, manager.Crash())
	must(t, manager.Boot())
	must(t, manager.StartDaemon(t.Context()))
	c.until("the data is there after a reboot", func() bool { _, found := note(); return found })
	run("node", "activate", worker.Name)
	deploy(2)
	if text, _ := note(); !strings.Contains(text, "kept") {
		t.Errorf("after an update, the replica has %q", text)
	}

	run("node", "drain", manager.Name, "--keep-volumes", "--wait")
	if text, _ := manager.Run(t.Context(), "status"); !strings.Contains(text, "gitswarm node activate "+manager.Name) {
		t.Errorf("status does not say how to start the replica:\n%s", text)
	}
	must(t, manager.Crash())
	must(t, manager.Boot())
	must(t, manager.StartDaemon(t.Context()))
	run("node", "activate", manager.Name)
	c.until("the data is there after a drain that keeps volumes", func() bool { _, found := note(); return found })

	moveTo(worker, manager)
	run("exec", "shop/db", "--", "/app", "write", "/rows/note", "changed")
	run("volume", "move", "shop/db.1", manager.Name)
	if text, _ := note(); !strings.Contains(text, "changed") || len(running(t, worker)) > 0 {
		t.Errorf("back on %s, the replica has %q", manager.Name, text)
	}
}
