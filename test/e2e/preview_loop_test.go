package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// concurrentPreviews is the number of previews created and removed in each round.
const concurrentPreviews = 10

// TestPreviewsLeaveNothingBehind checks that previews leak no resources. Half of them are removed
// explicitly, and the others expire.
func TestPreviewsLeaveNothingBehind(t *testing.T) {
	files := map[string]string{"shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    configs: [greeting]
    volumes: ["data:/data"]
    x-gitswarm: {http: {host: shop.example.org, port: 8080}}
configs: {greeting: {content: "hello ${GITSWARM_PREVIEW:-production}"}}
volumes: {data: {}}
`}
	files["gitswarm.yaml"] = "previews: {host: \"{name}.{host}\"}\n"
	w := settled(t, files)
	files["shop/notes.txt"] = "as a pull request has it\n"
	delete(files, "gitswarm.yaml")
	w.propose("feature", files)

	before := w.daemonDirs()
	var weights [][2]weight
	for round := range max(1, times(t, "GITSWARM_SOAK_PREVIEWS", concurrentPreviews)/concurrentPreviews) {
		var running sync.WaitGroup
		for i := range concurrentPreviews {
			name := fmt.Sprintf("pr-%d", round*concurrentPreviews+i)
			running.Go(func() {
				w.run(0, "preview", "apply", "--name", name, "--ref", "feature", "--wait", "--timeout", "3m")
				if i%2 == 0 {
					w.run(0, "preview", "rm", name)
				} else {
					w.run(0, "preview", "extend", name, "--ttl", "1s")
				}
			})
		}
		running.Wait()
		w.waitPreviewGone("pr-")
		now := weigh(t, w.Daemon().PID())
		weights = append(weights, [2]weight{now, now})
		if t.Failed() {
			t.FailNow()
		}
	}
	if err := lab.Poll(t.Context(), time.Minute, "nothing is left on disk", func() bool { return len(added(before, w.daemonDirs())) == 0 }); err != nil {
		t.Errorf("%v: %q", err, added(before, w.daemonDirs()))
	}
	stayedFlat(t, weights)
}

// daemonDirs lists the daemon's directories. It omits those that the daemon may create lazily: for
// the standby Compose loader, for TLS keys, and for logs, which outlive their stacks.
func (w *world) daemonDirs() (paths []string) {
	w.t.Helper()
	for _, root := range []string{w.Dir, w.RunDir} {
		must(w.t, filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
			if err != nil {
				return nil // removed during the walk
			}
			if entry.Name() == "compose" || path == filepath.Join(w.RunDir, "hosts") || path == filepath.Join(w.Dir, "data", "logs") {
				return filepath.SkipDir
			}
			if entry.IsDir() {
				paths = append(paths, path)
			}
			return nil
		}))
	}
	return paths
}

func added(before, now []string) []string {
	return slices.DeleteFunc(now, func(path string) bool { return slices.Contains(before, path) })
}
