package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestNginxReloadsWithoutRestart changes nginx's configuration and content under load, then rolls a
// change back. Neither may replace its processes.
func TestNginxReloadsWithoutRestart(t *testing.T) {
	port := freePorts(t, 1)[0]
	must(t, shared.PushSoftware(t.Context(), "nginx"))
	stack := func(greeting, page, other string) map[string]string {
		return map[string]string{
			"shop/page/index.html": page + "\n",
			"shop/site.conf": `server {
	listen 80;
	root /srv;
	add_header X-Greeting "` + greeting + `";
}
`,
			"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/nginx:debian
    ports: ["%d:80"]
    configs: [{source: site, target: /etc/nginx/conf.d/default.conf}]
    volumes: ["./page:/srv:ro"]
    healthcheck: {test: [CMD, busybox, wget, -qO-, "http://127.0.0.1/"], interval: 1s}
    deploy: {replicas: 2, update_config: {monitor: 500ms}, rollback_config: {monitor: 500ms}}
    x-gitswarm: {on_change: {signal: HUP}}
  other:
    image: %s/app:%s
    stop_grace_period: 1s
    depends_on: {web: {condition: service_healthy}}
    deploy: {%s}
configs: {site: {file: site.conf}}
`, shared.Registry, port, shared.Registry, other, monitored(other)),
		}
	}
	w := settled(t, stack("hello", "first", "v1"))
	const web = "shop/web"
	tasks := w.healthy(web)
	in := func(id string, command ...string) string {
		return w.run(0, append([]string{"exec", id, "--"}, command...)...)
	}
	processes := func() (all []string) {
		for _, id := range slices.Sorted(maps.Keys(tasks)) {
			all = append(all, in(id, "cut", "-d ", "-f", "1,2,22", "/proc/1/stat")) // PID, command, start time
		}
		return all
	}
	before := processes()
	visits := w.Visit(t.Context(), port)
	serves := func(greeting, page string) {
		t.Helper()
		for id := range w.healthy(web) {
			w.until(id+" serves "+greeting+" and "+page, func() bool { // nginx starts new workers some time after the signal
				response := in(id, "busybox", "wget", "-SO-", "http://127.0.0.1/")
				return strings.Contains(response, "X-Greeting: "+greeting) && strings.Contains(response, page)
			})
		}
		if kept(tasks, w.healthy(web)) != 2 || !slices.Equal(processes(), before) {
			t.Errorf("nginx was replaced: %v became %v", tasks, w.healthy(web))
		}
	}
	serves("hello", "first")

	must(t, w.repo.Write(stack("good morning", "second", "v1")))
	expect(t, "the plan", strings.Join(strings.Fields(w.run(0, "plan", w.repo.Work)), " "), "reload shop/web.1", "config site, shop/page/ changed")
	w.wait(w.push(stack("good morning", "second", "v1")), 0)
	serves("good morning", "second")

	w.wait(w.push(stack("good night", "third", "exits-at-once")), 2)
	serves("good morning", "second")
	expect(t, "the events", w.run(0, "events"), "web.1 reloaded the files of")
	if succeeded, failed, first := visits.Leave(); failed > 0 || succeeded == 0 {
		t.Errorf("%d requests succeeded, %d failed: %v", succeeded, failed, first)
	}
}
