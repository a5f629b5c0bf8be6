package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A workstation is the first of some hosts that have gitswarm installed, but no daemon running.
type workstation struct {
	*walkthrough
	host   *lab.Host
	env    string
	output strings.Builder // of all commands
}

func newWorkstation(t *testing.T, n int) *workstation {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() { must(t, c.close()) })
	var err error
	c.Cluster, err = shared.NewCluster(n)
	must(t, err)
	w := &workstation{walkthrough: newWalkthrough(c, page("tutorials/getting-started.md")), host: c.Hosts[0]}
	w.env, err = w.host.ConfigureDaemon()
	must(t, err)
	t.Cleanup(func() {
		if log, _ := os.ReadFile(filepath.Join(w.host.RunDir(), "daemon.log")); t.Failed() {
			t.Logf("end of the daemon's log:\n%s", log[max(0, len(log)-4000):])
		}
	})
	return w
}

// sh runs a shell line, and checks its exit code and parts of its output.
func (w *workstation) sh(exit int, line string, parts ...string) string {
	w.t.Helper()
	output := w.runLine(w.host, "export "+w.env+"; "+line, exit, "")
	w.output.WriteString(output)
	if expect(w.t, line, output, parts...); w.t.Failed() {
		w.t.FailNow()
	}
	return output
}

func (w *workstation) save(files map[string]string) {
	w.t.Helper()
	for name, text := range files {
		name = filepath.Join(w.dir, name)
		must(w.t, os.MkdirAll(filepath.Dir(name), 0o755))
		must(w.t, os.WriteFile(name, []byte(strings.ReplaceAll(text, "REGISTRY", w.Registry)), 0o755))
	}
}

// hostState leaves out the mounts that a host inherits from other labs and tests, which end at any time.
const hostState = `ip -br link; nft list tables; cut -d' ' -f2 /proc/mounts | grep -v -e ^/run/gitswarm-lab- -e ^/run/netns/gitswarm-e2e-
readlink /proc/[0-9]*/exe | grep -E '/(gitswarm[a-z-]*|app)$'; true`

func TestUpRunsProjectsAndDownLeavesOnlyVolumes(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"My Blog/compose.yaml":          "services: {web: {image: REGISTRY/base:1, env_file: .env, command: /run.sh, volumes: [./run.sh:/run.sh:ro, data:/data]}}\nvolumes: {data: {}}",
		"My Blog/compose.override.yaml": "services: {web: {ports: ['8080:8080']}}",
		"My Blog/run.sh":                "#!/bin/sh\nexec /app\n",
		"My Blog/.env":                  "TOKEN=not-in-any-output\n",
		"wiki/dev.yaml":                 "services: {web: {image: REGISTRY/base:1, ports: ['8081:8080']}}",
		"wiki/host.yaml":                "services: {web: {privileged: true}}",
		"typo/compose.yaml":             "services: {web: {image: REGISTRY/base:1, ports: ['${TOKEN}']}}",
		"typo/.env":                     "TOKEN=not-in-any-output\n",
	})
	before := w.sh(0, hostState)
	expectClean := func() {
		t.Helper()
		if after := w.sh(0, hostState); after != before {
			t.Errorf("the host has changed:\n%s\nbefore:\n%s", after, before)
		}
	}
	w.sh(4, "cd typo && gitswarm up", "typo/compose.yaml:1")
	expectClean()

	w.sh(0, "cd My* && gitswarm up && curl -fsS localhost:8080", "http://localhost:8080", "gitswarm init --repo .")
	w.sh(0, `gitswarm exec myblog/web -- sh -c 'echo ${#TOKEN} letters >/data/row'; gitswarm status; gitswarm inspect myblog; gitswarm events`)
	w.sh(1, "gitswarm up -f wiki/dev.yaml -p myblog", "was started from")
	w.sh(4, "gitswarm up -f wiki/dev.yaml -f wiki/host.yaml", "wiki/host.yaml:1", "privileged", "gitswarm policy grant")
	w.sh(0, "gitswarm up -f wiki/dev.yaml", "http://localhost:8081", "gitswarm.yaml")
	w.sh(0, "cd My* && gitswarm down && curl -fsS localhost:8081 && ! curl -sm2 localhost:8080", "myblog/data", "still runs wiki")
	w.sh(0, "gitswarm down -p wiki", "removed the local cluster")
	expectClean()

	w.sh(0, "cd My* && gitswarm up && gitswarm exec myblog/web -- cat /data/row", "17 letters")
	w.sh(0, "cd My* && gitswarm down && gitswarm down -v", "deleted volumes: myblog/data", "gitswarm volume undo myblog/data")
	w.sh(0, "cd My* && gitswarm up && ! gitswarm exec myblog/web -- cat /data/row")
	w.sh(0, "cd My* && gitswarm volume undo myblog/data && gitswarm exec myblog/web -- cat /data/row", "17 letters")
	w.sh(0, "cd My* && gitswarm down -v --purge && ! find "+w.host.Dir+"/data/volumes | grep row", "deleted volumes: myblog/data")
	expectClean()

	w.sh(1, "cd My* && gitswarm up --host https://127.0.0.1:1", "only on this host")
	must(t, w.host.StartDaemon(t.Context()))
	w.sh(1, "gitswarm init && cd My* && gitswarm up", "not created by `gitswarm up`")
	w.sh(1, "gitswarm down -v -p myblog", "not created by `gitswarm up`")
	w.host.Stop()
	w.sh(1, "cd My* && gitswarm up", "its daemon is stopped")
	if strings.Contains(w.output.String(), "not-in-any-output") {
		t.Error("a value from .env was printed")
	}
}
