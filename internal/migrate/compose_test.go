package migrate

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/internal/migrate/credentials"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
)

// TestMain also serves as the entry point of the subprocess that loads Compose files.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	os.Exit(m.Run())
}

const web = "services:\n  web:\n    image: nginx:${TAG:-1}\n"

// A fileTree maps paths to file contents. The content "-> NAME" denotes a symlink.
type fileTree map[string]string

func (tree fileTree) writeTemp(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "blog")
	for name, text := range tree {
		name = filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(name), 0o700)
		if target, isLink := strings.CutPrefix(text, "-> "); err == nil && isLink {
			err = os.Symlink(target, name)
		} else if err == nil {
			err = os.WriteFile(name, []byte(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// importProject imports a single-container project and returns the generated files and the report.
// The mounts argument maps container paths to paths in dir. All mounts are read-only.
func importProject(t *testing.T, dir, composeFile string, mounts map[string]string) (fileTree, string) {
	t.Helper()
	labels := map[string]string{translate.LabelProject: "blog", translate.LabelService: "web", translate.LabelWorkingDir: dir, translate.LabelFiles: composeFile}
	running := container.InspectResponse{ID: "web", Config: &container.Config{Image: "nginx:running", Labels: labels}, HostConfig: &container.HostConfig{}}
	for target, source := range mounts {
		running.Mounts = append(running.Mounts, container.MountPoint{Type: mount.TypeBind, Source: filepath.Join(dir, source), Destination: target})
	}
	responses := map[string]any{"/containers/json": []container.Summary{{ID: "web", Labels: labels}}, "/containers/web/json": running}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(responses[strings.TrimPrefix(r.URL.Path, "/v1.44")]) // null for unknown paths
	}))
	defer server.Close()
	engine, err := client.New(client.WithHost("tcp://"+server.Listener.Addr().String()), client.WithAPIVersion("1.44"))
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	found, err := readHost(t.Context(), engine)
	if err != nil {
		t.Fatal(err)
	}
	repository, err := translate.FromHost(found)
	if err == nil {
		err = credentials.Remove(&repository)
	}
	if err != nil {
		t.Fatal(err)
	}
	written := fileTree{}
	for _, file := range repository.Files {
		written[strings.TrimPrefix(file.Path, "blog/")] += string(file.Data) // append, so that duplicates are detected
	}
	return written, repository.Report()
}

func TestSecretsAreNotCopiedInPlaintext(t *testing.T) {
	const uses = web + "    secrets: [db]\n"
	for name, project := range map[string]fileTree{
		"literal path":         {"compose.yaml": uses + "secrets: {db: {file: ./secrets/db}}\n", "secrets/db": "clear"},
		"BOM and CRLF":         {"compose.yaml": "\ufeff" + strings.ReplaceAll(uses+"secrets:\n  db:\n    file: ./secrets/db\n", "\n", "\r\n"), "secrets/db": "clear"},
		"path from a variable": {"compose.yaml": uses + "secrets: {db: {file: '${AT}/db'}}\n", ".env": "AT=./secrets\n", "secrets/db": "clear"},
		"path from a variable, custom target": {
			"compose.yaml": web + "    secrets: [{source: db, target: /etc/key}]\nsecrets: {db: {file: '${AT}/db'}}\n", ".env": "AT=./secrets\n", "secrets/db": "clear",
		},
		"symlink": {"compose.yaml": uses + "secrets: {db: {file: ./secrets/db}}\n", "secrets/db": "-> 2026", "secrets/2026": "clear"},
		"included file": {
			"compose.yaml": web + "include: [secrets/more.yaml]\n", "secrets/db": "clear",
			"secrets/more.yaml": "services: {db: {image: db, secrets: [{source: db, target: /key}]}}\nsecrets: {db: {file: ./db}}\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			mounts := map[string]string{}
			if strings.Contains(project["compose.yaml"], "/etc/key") {
				mounts["/etc/key"] = "secrets/db"
			} else if project[".env"] != "" {
				mounts["/run/secrets/db"] = "secrets/db"
			}
			written, report := importProject(t, project.writeTemp(t), "compose.yaml", mounts)
			for name, text := range written {
				if strings.Contains(text, "clear") {
					t.Errorf("%s contains the secret", name)
				}
			}
			if !strings.Contains(report, "mkdir -p blog/secrets && age ") || !strings.Contains(report, "> blog/secrets/db\n") {
				t.Errorf("report has no valid command to encrypt the secret:\n%s", report)
			}
		})
	}
}

func TestBuildContextIsNotCopied(t *testing.T) {
	written, _ := importProject(t, fileTree{
		"compose.yaml": "services: {web: {build: .}}\n", "Dockerfile": "FROM scratch\n", ".npmrc": "token",
	}.writeTemp(t), "compose.yaml", nil)
	if !strings.Contains(written["compose.yaml"], "build: .") || written[".npmrc"] != "" {
		t.Errorf("got files %q, want the Compose file without its build context", written)
	}
}

func TestSymlinksAreCopiedAsTargets(t *testing.T) {
	written, _ := importProject(t, fileTree{
		"compose.yaml": web + "    volumes: [./conf:/conf:ro]\n", ".env": "-> production.env", "production.env": "TAG=2\n",
		"conf/available/site": "listen 80", "conf/enabled/site": "-> ../available/site",
	}.writeTemp(t), "compose.yaml", nil)
	if written[".env"] != "TAG=2\n" || written["conf/enabled/site"] != "listen 80" {
		t.Errorf("got files %q, want symlinks replaced by their targets", written)
	}
}

func TestSymlinkOutsideProjectIsReported(t *testing.T) {
	written, report := importProject(t, fileTree{
		"compose.yaml": web + "    volumes: [./conf:/conf:ro]\n", "conf/site": "listen 443", "conf/key": "-> ../../key", "../key": "private",
	}.writeTemp(t), "compose.yaml", nil)
	if _, ok := written["conf/key"]; ok || !strings.Contains(report, "blog/conf/key is not copied") {
		t.Errorf("got files %q, want conf/key skipped and reported; report:\n%s", written, report)
	}
}

func TestOversizedDirIsNotCopied(t *testing.T) {
	for name, files := range map[string]int{"many files": maxDirFiles + 50, "large file": 2} {
		t.Run(name, func(t *testing.T) {
			project := fileTree{"compose.yaml": web + "    volumes: [./site:/site:ro]\n"}
			for i := range files {
				project[fmt.Sprint("site/", i)] = "page"
			}
			dir := project.writeTemp(t)
			if files < maxDirFiles {
				if err := os.Truncate(filepath.Join(dir, "site/1"), maxDirBytes+1); err != nil {
					t.Fatal(err)
				}
			}
			written, report := importProject(t, dir, "compose.yaml", map[string]string{"/site": "site"})
			if len(written) != 1 || !strings.Contains(report, "./site contains data") {
				t.Errorf("got %d files, want 1 and a note about ./site; report:\n%s", len(written), report)
			}
		})
	}
}

func TestPrimaryComposeFileDoesNotOverwriteAnother(t *testing.T) {
	dir := fileTree{"compose.yaml": web, "production.yaml": "services: {web: {extends: {file: compose.yaml, service: web}}}\n"}.writeTemp(t)
	written, _ := importProject(t, dir, "production.yaml", nil)
	if !strings.Contains(written["compose.yaml"], "nginx:running") {
		t.Errorf("got files %q, want a reconstructed compose.yaml", written)
	}
}
