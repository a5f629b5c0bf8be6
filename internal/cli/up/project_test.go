package up

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
)

type files = map[string]string

const web = "services: {web: {image: web}}\n"

func write(t *testing.T, all files) {
	t.Helper()
	for name, text := range all {
		os.MkdirAll(filepath.Dir(name), 0o755)
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// enter changes to a new directory named My.Shop that contains the files.
func enter(t *testing.T, all files) {
	dir := filepath.Join(t.TempDir(), "My.Shop")
	os.Mkdir(dir, 0o755)
	t.Chdir(dir)
	write(t, all)
}

func TestProjectIsNamedAsByComposeAndGitIsToldOfDifferences(t *testing.T) {
	for title, tt := range map[string]struct {
		files   files
		flags   projectFlags
		want    string
		listing bool
	}{
		"directory":    {want: "myshop"},
		"name key":     {files: files{"compose.override.yaml": "name: other"}, want: "other"},
		"env file":     {files: files{".env": "\ufeffCOMPOSE_PROJECT_NAME=env\r\n"}, want: "env", listing: true},
		"flag":         {files: files{".env": "COMPOSE_PROJECT_NAME=env"}, flags: projectFlags{name: "flag"}, want: "flag", listing: true},
		"other file":   {files: files{"dev.yml": web}, flags: projectFlags{files: []string{"dev.yml"}}, want: "myshop", listing: true},
		"same remote":  {files: files{".git/config": "[remote \"origin\"]\n\turl = git@example.org:a/myshop.git\n"}, want: "myshop"},
		"other remote": {files: files{".git/config": "[remote \"origin\"]\n\turl = https://example.org/a/store\n"}, want: "myshop", listing: true},
	} {
		t.Run(title, func(t *testing.T) {
			enter(t, files{"compose.yaml": web})
			write(t, tt.files)
			p, err := findProject(tt.flags)
			if err != nil || string(p.Name) != tt.want {
				t.Fatalf("got %+v, %v; want %s", p, err, tt.want)
			}
			var out strings.Builder
			if writeNextStep(&cli.App{Stdout: &out}, p); strings.Contains(out.String(), p.listing()) != tt.listing {
				t.Errorf("want a listing: %t, got:\n%s", tt.listing, &out)
			}
			write(t, files{"gitswarm.yaml": p.listing()})
			if _, found := p.findInGit(); !found {
				t.Errorf("a source does not find the project with %s", p.listing())
			}
		})
	}
}

func TestSnapshotHoldsOnlyWhatTheProjectUses(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: app, env_file: .env, volumes: [./data:/data, ./dist:/html:ro, ./conf:/conf:ro]}}",
		".git/HEAD":    "", ".gitignore": ".env\ndata\ndist\ntarget\n", ".env": "A=b\n", "unused": "",
		"app/Dockerfile": "FROM scratch", "app/.dockerignore": "deps\n!deps/keep\n", "app/deps/a": "", "app/deps/keep": "", "app/target/a.jar": "",
		"data/PG_VERSION": "17", "dist/a.html": "a", "dist/js/a.js": "a", "conf/sub/a.conf": "a",
	})
	s, err := takeSnapshot(t.Context(), projectFlags{})
	if err != nil || !s.loaded || s.variables["A"] != "b" {
		t.Fatalf("the project or its variables were not loaded (error %v)", err)
	}
	var names []string
	for r := tar.NewReader(bytes.NewReader(s.archive)); ; {
		header, err := r.Next()
		if err != nil {
			break
		}
		if header.Typeflag == tar.TypeReg {
			names = append(names, header.Name)
		}
	}
	const want = "app/.dockerignore app/Dockerfile app/deps/keep app/target/a.jar compose.yaml conf/sub/a.conf dist/a.html dist/js/a.js"
	if got := strings.Join(names, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if write(t, files{"unused": "x", "app/deps/a": "x"}); s.stale() {
		t.Error("an unused file counts as a change")
	}
	if write(t, files{".env": "A=other\n"}); !s.stale() {
		t.Error("a change of .env was missed")
	}
}

func TestEditorFilesAndOwnOutputDoNotChangeTheSnapshot(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: ., volumes: [./conf:/conf:ro]}}",
		"Dockerfile":   "FROM scratch", ".env": "A=b\n", "conf/a": "a", "nohup.out": "",
	})
	log, err := os.OpenFile("nohup.out", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	stderr := os.Stderr
	os.Stderr = log
	defer func() { os.Stderr = stderr }()
	archive := func() []byte {
		s, err := takeSnapshot(t.Context(), projectFlags{})
		if err != nil {
			t.Fatal(err)
		}
		return s.archive
	}
	for name, wantChange := range map[string]bool{
		".env.swp": false, ".env~": false, "conf/.a.swo": false, "#app.py#": false, ".#app.py": false, "app.py___jb_tmp___": false,
		"nohup.out": false, "movie.swf": true, "data.swp": true, "old~/app.py": true,
	} {
		before := archive()
		if write(t, files{name: "x"}); bytes.Equal(archive(), before) == wantChange {
			t.Errorf("%s: want a change: %t", name, wantChange)
		}
	}
}

func TestLinkedEnvFileInABuildContextIsReported(t *testing.T) {
	for ignored, want := range map[string]int{"": 1, "config/dev.env": 0} {
		enter(t, files{
			"compose.yaml": "services: {web: {build: ., env_file: .env}}",
			".git/HEAD":    "", ".dockerignore": ignored, "Dockerfile": "FROM scratch", "config/dev.env": "A=b\n",
		})
		if err := os.Symlink("config/dev.env", ".env"); err != nil {
			t.Fatal(err)
		}
		s, err := takeSnapshot(t.Context(), projectFlags{})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(strings.Join(s.warnings, "\n"), "config/dev.env in a build context") != want {
			t.Errorf("with .dockerignore %q: got %q, want %d warnings", ignored, s.warnings, want)
		}
	}
}

func TestPlaintextSecretsAreKeptFromGitAndImages(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: ., secrets: [a, b, c, d]}}\nsecrets: {a: {file: open}, b: {file: local}, c: {file: safe}, d: {file: sealed}}",
		".git/HEAD":    "", ".gitignore": "local\nsafe\n", ".dockerignore": "open\nsafe\n", "Dockerfile": "FROM scratch",
		"open": "x", "local": "x", "safe": "x", "sealed": "age-encryption.org/v1\n-> X25519 ",
	})
	s, err := takeSnapshot(t.Context(), projectFlags{})
	if err != nil {
		t.Fatal(err)
	}
	if w := s.warnings; len(w) != 2 || !strings.Contains(w[1], "`gitswarm secret encrypt open`") ||
		!strings.HasPrefix(w[0], "local is a secret in a build context") {
		t.Errorf("got %q", w)
	}
}
