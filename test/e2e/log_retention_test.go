package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAnOldLineIsFoundAfterManyDeploymentsAndACrashLoop(t *testing.T) {
	release := func(version, more string) string {
		return "services:\n  web:\n    image: REGISTRY/app:v1\n    stop_grace_period: 100ms\n" +
			"    environment: {APP_VERSION: " + version + more + "}\n" +
			"    deploy: {update_config: {monitor: 0s}, restart_policy: {delay: 100ms}}\n"
	}
	w := settled(t, map[string]string{
		"shop/compose.yaml": release("first", ""),
		"blog/compose.yaml": release("blog", ""),
	})
	search := func(args ...string) string {
		t.Helper()
		return w.run(0, append([]string{"logs", "--since", "1d", "--grep", "order-47[0-9]+"}, args...)...)
	}
	w.untilListening("shop/web")
	w.in("shop/web", "get", "http://127.0.0.1:8080/log?text=order-4711")
	w.until("the line is logged", func() bool { return search("shop/web") != "" })
	line, logged := search("shop/web"), time.Now().Format("2006-01-02 15:04:05.000000000")
	firstTask := w.tasks("shop")[0].ID

	deployments := times(t, "GITSWARM_SOAK_DEPLOYMENTS", 12)
	for i := range deployments {
		w.wait(w.push(map[string]string{"shop/compose.yaml": release(fmt.Sprint("r", i), "")}), 0)
	}
	w.push(map[string]string{"shop/compose.yaml": release("crashing", ", APP_EXIT_AFTER: 1s")})
	w.until("it has crashed five times", func() bool { return strings.Count(w.run(0, "logs", "shop"), "started crashing") > 5 })
	w.wait(w.push(map[string]string{"shop/compose.yaml": release("last", "")}), 0)
	if tasks := w.run(0, "ps", "--all", "shop", "-o", "json"); strings.Contains(tasks, `"id": "`+firstTask) {
		t.Fatalf("the first task still exists:\n%s", tasks)
	}

	w.kill()
	_, err := w.StartDaemon(t.Context())
	must(t, err)
	w.until("the daemon knows its tasks", func() bool { return len(w.healthy("shop/web")) == 1 })
	for _, args := range [][]string{{"shop/web"}, {"shop/web.1", "--tail", "1"}, {firstTask}, {"shop", "--until", logged}} {
		if got := search(args...); got != line {
			t.Errorf("logs %v printed %q, want %q", args, got, line)
		}
	}
	want := "started first\nstarted r0\n"
	for i := 1; i < deployments; i++ {
		want += fmt.Sprintf("started r%d\n", i)
	}
	starts := ""
	for text := range strings.Lines(w.run(0, "logs", "shop/web", "--no-prefix", "--grep", `started (first|r\d+)\b`)) {
		starts += strings.Join(strings.Fields(text[strings.Index(text, "started"):])[:2], " ") + "\n"
	}
	if starts != want {
		t.Errorf("the starts are\n%swant\n%s", starts, want)
	}
	expect(t, "the logs of two stacks", w.run(0, "logs", "shop/web", "blog/web"), "shop/web.1.", "blog/web.1.")

	renamed := "x-gitswarm: {was: shop}\n" + release("last", "")
	w.wait(w.push(map[string]string{"shop/compose.yaml": release("last", "")}), 0)
	keptTask := slices.Collect(maps.Keys(w.healthy("shop/web")))[0]
	w.wait(w.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": renamed}), 0)
	expect(t, "the log of a task that has kept its ID", w.run(0, "logs", keptTask), "started last")
	expect(t, "the log of the renamed stack", search("store/web"), "order-4711")
	expect(t, "the log of its first task", search(strings.Replace(firstTask, "shop/", "store/", 1)), "order-4711")
	w.wait(w.push(map[string]string{"store/compose.yaml": strings.Replace(renamed, "web:", "front:", 1)}), 0)
	expect(t, "the log of the removed service", search("store/web"), "order-4711")
	expect(t, "the log of the renamed service", search("store/front"), "order-4711")
	expect(t, "following only a removed service", w.run(1, "logs", "-f", "store/web"), "not found")
	followed := w.follow("logs", "-f", "store/web", "blog/web")
	w.until("it is followed beside another", func() bool { return strings.Contains(followed.String(), "order-4711") })
	expect(t, "a service that never existed", w.run(1, "logs", "store/nope"), "not found")

	w.run(0, "leave", "--force")
	if _, err := os.Stat(filepath.Join(w.Dir, "data", "logs")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the logs are still there after leave: %v", err)
	}
}
