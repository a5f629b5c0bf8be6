package up

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/filecopy"
)

func TestSyncChangesOnlyWhatTheSourceChanged(t *testing.T) {
	const tree = "mkdir -p src/d/sub src/deps; echo old | tee src/f src/z src/d/sub/x src/deps/lib >real; ln -s d src/l; ln -s real link; "
	for title, tt := range map[string]struct{ service, image, change, check string }{
		"source removed": {
			image: "touch app/d/own", change: "rm -r src", check: "test -f app/deps/lib -a -f app/d/own -a ! -e app/d/sub -a ! -e app/f",
		},
		"file to directory": {change: "rm src/f; mkdir src/f; touch src/f/x", check: "test -f app/f/x"},
		"link to directory": {change: "rm src/l; mkdir src/l; touch src/l/x", check: "test -f app/l/x -a ! -e app/d/x"},
		"directory to file": {change: "rm -r src/d; touch src/d", check: "test -f app/d"},
		"conflict":          {image: "touch app/d/own", change: "rm -r src/d; echo newer | tee src/d >src/z", check: "test -f app/d/own && grep new app/z"},
		"target is a link":  {image: "mv app srv; ln -s srv app", change: "echo newer >src/f", check: "test -L app && grep new srv/f"},
		"path is a link":    {change: "echo newer >real", check: "test ! -L etc/link && grep new etc/link"},
		"mounted elsewhere": {service: "volumes: [./src:/other],", change: "echo newer >src/f", check: "grep new app/f"},
		"mounted there":     {service: "volumes: [./src:/app],", change: "echo newer >src/f", check: "grep old app/f"},
	} {
		t.Run(title, func(t *testing.T) {
			enter(t, files{"compose.yaml": "services: {web: {image: web, " + tt.service +
				" develop: {watch: [{path: src, action: sync, target: /app, ignore: [deps]}, {path: link, action: sync, target: /etc/}]}}}"})
			sh := func(script string) {
				t.Helper()
				if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v\n%s", script, err, out)
				}
			}
			sh(tree + "mkdir root; cp -a src root/app; cd root; " + tt.image)
			var w ruleWatcher
			w.follow(snap(t, projectFlags{}))
			sh(tt.change)
			var changes syncedFiles
			for _, r := range w.rules {
				changes = r.targets(changes, r.changed())
			}
			container := filecopy.Local
			container.OpenRoot = func(name string) (*os.Root, error) { return os.OpenRoot(filepath.Join("root", name) + "/.") }
			container.MountID = func(*os.Root, string) (uint64, error) { return 0, nil }
			var archive bytes.Buffer
			if err := packFiles(&archive, changes, false); err != nil {
				t.Fatal(err)
			}
			if err := container.Sync(&archive, io.Discard, filecopy.User{}, false); err != nil {
				t.Fatal(err)
			}
			sh("cd root; " + tt.check)
		})
	}
}
