package up

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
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
			if writeNextStep(&cli.App{Stdout: &out}, newSnapshot(p)); strings.Contains(out.String(), p.listing()) != tt.listing {
				t.Errorf("want a listing: %t, got:\n%s", tt.listing, &out)
			}
			write(t, files{"gitswarm.yaml": p.listing()})
			if _, found := p.findInGit(); !found {
				t.Errorf("a source does not find the project with %s", p.listing())
			}
		})
	}
}

func snap(t *testing.T, flags projectFlags) *snapshot {
	t.Helper()
	s, err := takeSnapshot(t.Context(), flags)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSnapshotHoldsOnlyWhatTheProjectIsBuiltFrom(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: app, env_file: .env, volumes: [./app/data:/data, ./app/src:/src, ./conf:/conf:ro]}}",
		".git/HEAD":    "", ".gitignore": ".env\ndata\ntarget\n", ".env": "A=b\n", "unused": "",
		"app/Dockerfile": "FROM scratch", "app/.dockerignore": "deps\n!deps/keep\n", "app/deps/a": "", "app/deps/keep": "", "app/target/a.jar": "",
		"app/data/PG_VERSION": "17", "app/src/a.js": "a", "conf/sub/a.conf": "a",
	})
	s := snap(t, projectFlags{})
	if !s.loaded || s.variables["A"] != "b" {
		t.Fatal("the project or its variables were not loaded")
	}
	names := slices.DeleteFunc(s.tree().Paths, func(name string) bool { return s.paths[name].IsDir() })
	const want = "app/.dockerignore app/Dockerfile app/deps/keep app/src/a.js app/target/a.jar compose.yaml"
	if got := strings.Join(names, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if write(t, files{"unused": "x", "app/deps/a": "x", "app/src/a.js": "saved", "app/src/b.js": "", "conf/sub/a.conf": "saved"}); s.stale() {
		t.Error("an unused or mounted file counts as a change")
	}
	if write(t, files{".env": "A=other\n"}); !s.stale() {
		t.Error("a change of .env was missed")
	}
}

func TestProjectAtTheRootThatDoesNotLoadIsLeftToTheCluster(t *testing.T) {
	enter(t, files{"compose.yaml": "services: {web: {build: ., env_file: app.env}}", ".git/HEAD": "", "Dockerfile": "FROM scratch"})
	s := snap(t, projectFlags{})
	if write(t, files{"app.env": ""}); s.loaded || !s.stale() {
		t.Errorf("loaded: %t; the missing file is watched: %t", s.loaded, s.stale())
	}
}

func TestOnlyTheVariablesThatTheFilesUseLeaveTheShell(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {image: 'web:${TAG}', environment: [BARE, 'LEVEL=${LEVEL:-none}'], env_file: web.env}}",
		"web.env":      "URL=http://${DOMAIN}\n", ".env": "TAG=dotenv\nLEVEL=dotenv\nCACHE=${UNUSED}/cache\n", "other.env": "TAG=file\nDOMAIN=file\nSPARE=file\n",
	})
	for _, name := range []string{"BARE", "DOMAIN", "UNUSED"} {
		t.Setenv(name, "shell")
	}
	s := snap(t, projectFlags{})
	if want := (files{"BARE": "shell", "DOMAIN": "shell"}); !maps.Equal(s.used, want) || s.variables["CACHE"] != "shell/cache" {
		t.Errorf("got %v from the shell and %v from .env", s.used, s.variables)
	}
	s = snap(t, projectFlags{envFiles: []string{"other.env"}})
	if want := (files{"BARE": "shell", "DOMAIN": "shell", "TAG": "file"}); !maps.Equal(s.used, want) || !s.tree().SkipDotEnv {
		t.Errorf("with --env-file, got %v", s.used)
	}
}

func TestEnvFilesAreSelectedAsByCompose(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {image: 'web:${TAG:-none}'}}",
		".env":         "COMPOSE_PROJECT_NAME=dotenv\n", "one.env": "TAG=one\n", "two.env": "TAG=${TAG}-two\n",
	})
	check := func(flags projectFlags, tag string) {
		t.Helper()
		if s := snap(t, flags); s.used["TAG"] != tag || s.Name != "myshop" || !s.tree().SkipDotEnv || s.stale() {
			t.Errorf("got %s with %v, want myshop with tag %q and without .env", s.Name, s.used, tag)
		}
	}
	t.Setenv("COMPOSE_ENV_FILES", "one.env,two.env")
	check(projectFlags{}, "one-two")

	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "TAG=piped")
	w.Close()
	flags := projectFlags{envFiles: []string{os.DevNull, fmt.Sprint("/dev/fd/", r.Fd())}, piped: map[string][]byte{}}
	check(flags, "piped")
	check(flags, "piped") // as --watch does after a change

	t.Setenv("COMPOSE_ENV_FILES", "")
	t.Setenv("COMPOSE_DISABLE_ENV_FILE", "1")
	check(projectFlags{}, "")
}

func TestNextStepNamesWhatDiffersInGit(t *testing.T) {
	enter(t, files{
		"compose.yaml": `services:
  web:
    build: .
    image: web:${TAG}
    env_file: local.env
    volumes: [.:/app, './data:/all:ro', ./data/db:/data, ./.env:/app/.env, ~/.cache:/cache]
    develop: {watch: [{path: package.json, action: rebuild}]}`,
		".git/HEAD": "", ".gitignore": ".env\nlocal.env\ndata\nvendor\n", ".env": "A=b\n", "local.env": "", "Dockerfile": "FROM scratch",
		"vendor/autoload.php": "", "data/row": "",
	})
	t.Setenv("TAG", "dev")
	t.Setenv("SUDO_USER", "")
	t.Setenv("HOME", "/home/ana")
	got := strings.Join(snap(t, projectFlags{}).differencesInGit(), "\n")
	for _, want := range []string{
		"./ comes from the commit, and writes", "./ lacks what git ignores: local.env, vendor/", "./data becomes a volume", "./.env is not in git",
		"/home/ana/.cache is outside", "git ignores ./local.env", "web is built without", "not set: TAG", "the image of web is pulled", "develop.watch",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
}

func TestWatchRuleSelectsFilesAsComposeDoes(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: ., develop: {watch: [{path: src, action: sync, target: /app, ignore: [deps/], include: ['**/*.js']}]}}}",
		"Dockerfile":   "FROM scratch", ".dockerignore": "src/dist\n", "src/old.js": "", "src/same.js": "",
	})
	s := snap(t, projectFlags{})
	r, err := newRule(s, s.outline.Rules[0])
	if err != nil {
		t.Fatal(err)
	}
	r.files = r.scan()
	write(t, files{"src/lib/new.js": "", "src/notes.md": "", "src/deps/a.js": "", "src/dist/a.js": "", "src/.#a.js": ""})
	if err := os.Remove("src/old.js"); err != nil {
		t.Fatal(err)
	}
	if got := slices.Sorted(maps.Keys(r.targets(nil, r.changed()))); !slices.Equal(got, []string{"/app/lib/new.js", "/app/old.js"}) {
		t.Errorf("got %q", got)
	}
	if !snap(t, projectFlags{}).same(s) {
		t.Error("a synced file needs a deployment")
	}
}

func TestEditorFilesAndOwnOutputDoNotChangeTheSnapshot(t *testing.T) {
	enter(t, files{
		"compose.yaml": "services: {web: {build: .}}",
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
	for name, wantChange := range map[string]bool{
		".env.swp": false, ".env~": false, "conf/.a.swo": false, "#app.py#": false, ".#app.py": false, "app.py___jb_tmp___": false,
		"nohup.out": false, "movie.swf": true, "data.swp": true, "old~/app.py": true,
	} {
		before := snap(t, projectFlags{})
		if write(t, files{name: "x"}); snap(t, projectFlags{}).same(before) == wantChange {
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
