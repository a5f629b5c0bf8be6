package imageedit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	os.Exit(m.Run())
}

// repository maps paths to contents. «old|new» marks the bytes that are to change, and a content
// of "-> target" is a symlink.
type repository map[string]string

var marker = regexp.MustCompile(`«(.*?)\|(.*?)»`)

const (
	mainFile = "shop/compose.yaml"
	envFile  = "shop/.env"
)

func web(image string) string { return "services:\n  web:\n    image: " + image + "\n" }

func environments(production, staging string) string {
	return fmt.Sprintf("environments:\n  staging:\n    stacks: [{path: shop, %s}]\n  production:\n    stacks: [{path: shop, %s}]\n", staging, production)
}

func encrypted(t *testing.T, name string) string {
	data, err := os.ReadFile("../../gitsync/sops/testdata/encrypted/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func (r repository) editor(t *testing.T) *Editor {
	dir := t.TempDir()
	for name, text := range r {
		name = filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(name), 0o755)
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			os.Symlink(target, name)
		} else {
			os.WriteFile(name, []byte(marker.ReplaceAllString(text, "$1")), 0o644)
		}
	}
	folder, err := gitsync.OpenFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	e := &Editor{Files: folder, Tree: compose.FromDir(dir), Search: gitsync.Search{Rule: swarm.DiscoverAll}, InProcess: true}
	if r["gitswarm.yaml"] != "" {
		e.Search.Environment = "production"
	}
	t.Cleanup(func() { e.Close(); folder.Close() })
	return e
}

func (r repository) check(t *testing.T, result Result) {
	t.Helper()
	for name, text := range r {
		want := ""
		if marker.MatchString(text) {
			want = marker.ReplaceAllString(text, "$2")
		}
		if got := string(result.Files[name]); got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}
}

func TestOnlyTheBytesOfTheImageChange(t *testing.T) {
	t.Setenv("TAG", "of-the-ci-job")
	digest := "@sha256:" + strings.Repeat("ab", 32)
	for name, c := range map[string]struct {
		image  string
		files  repository
		others string
	}{
		"unchanged":          {"app:1.4", repository{mainFile: web("app:1.4")}, ""},
		"comments":           {"app:1.5", repository{mainFile: "# app:1.4\n" + web("  'app:«1.4|1.5»'  # app:1.4") + "  db: {image: app:1.4}"}, ""},
		"BOM and CRLF":       {"app:1.5", repository{mainFile: "\ufeffservices:\r\n  web: # größe\r\n    image: \"app:«1.4|1.5»\"\r\n"}, ""},
		"JSON":               {"app:2", repository{mainFile: `{"services":{"db":{"image":"app:1"},"web":{"image":"app:«1|2»"}}}`}, ""},
		"pre_start":          {"app:2", repository{mainFile: web("app:«1|2»") + "    pre_start: [{command: [migrate]}]"}, ""},
		"block scalar":       {"app:2", repository{mainFile: web(">-\n      app:«1|2»")}, ""},
		"first tag":          {"host:5000/app:2", repository{mainFile: web("host:5000/app«|:2»")}, ""},
		"new registry":       {"example.org/app:1", repository{mainFile: web("«|example.org/»app:1")}, ""},
		"digest removed":     {"app:2", repository{mainFile: web("app:«1" + digest + "|2»")}, ""},
		"digest added":       {"app:1" + digest, repository{mainFile: web("app:$TAG"), envFile: "TAG=1«|" + digest + "»"}, ""},
		"override":           {"app:2", repository{mainFile: web("app:1"), "shop/compose.override.yaml": web("app:«1|2»")}, ""},
		"include":            {"app:2", repository{mainFile: "include: [part/web.yaml]", "shop/part/web.yaml": web("app:${TAG}"), "shop/part/.env": "TAG=«1|2»"}, ""},
		"extends":            {"app:2", repository{mainFile: "services: {web: {extends: {file: ../base.yaml, service: web}}}", "base.yaml": web("app:«1|2»")}, ""},
		"default":            {"app:1.10", repository{mainFile: web("app:${TAG:-«1.9|1.10»}")}, ""},
		"env beats default":  {"app:2", repository{mainFile: web("app:${TAG:-1}"), envFile: "N=1\r\nexport TAG=\"«1|2»\" # 1\r\n"}, ""},
		"prefix in variable": {"app:v1", repository{mainFile: web("app:${TAG}"), envFile: "TAG=«|v»1"}, ""},
		"suffix outside":     {"app:1.2.1-alpine", repository{mainFile: web("app:${TAG}-alpine"), envFile: "V=1.2«|.1»\nTAG=$V"}, ""},
		"name and tag":       {"b.org/app:2", repository{mainFile: web("${HOST}/app:${TAG}"), envFile: "HOST=«a|b».org\nTAG=«1|2»"}, ""},
		"symlink":            {"app:2", repository{mainFile: web("app:${TAG}"), envFile: "-> ../versions", "versions": "TAG=«1|2»"}, ""},
		"variables": {"app:1.10", repository{
			mainFile: web("app:${TAG}"), "gitswarm.yaml": environments("variables: {TAG: «1.9|1.10»}", "variables: {TAG: 1.9}"),
		}, ""},
		"overlay": {"app:2", repository{
			mainFile: web("app:1"), "shop/prod.yaml": web("app:«1|2»"), "gitswarm.yaml": environments("files: [compose.yaml, prod.yaml]", ""),
		}, ""},
		"beside sops": {"app:2", repository{mainFile: web("app:${TAG:-«1|2»}") + "    ports: [$USER]", envFile: encrypted(t, "app.env")}, ""},
		"beside age":  {"app:2", repository{mainFile: web("app:«1|2»") + "    user: $NAME", envFile: encrypted(t, "armored.age")}, ""},

		"anchor":             {"app:2", repository{mainFile: "x-a: &a {image: app:«1|2»}\nservices: {web: *a, job: {<<: *a}}"}, " shop/job app:2;"},
		"shared environment": {"app:2", repository{mainFile: web("app:«1|2»"), "gitswarm.yaml": environments("", "")}, "staging shop/web app:2;"},
		"shared env file": {"app:2", repository{
			mainFile: web("app:$TAG"), envFile: "TAG=«1|2»", "blog/compose.yaml": web("blog:1") + "    env_file: ../shop/.env",
		}, " blog/web blog:1;"},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := c.files.editor(t).Set(t.Context(), []Target{{"shop", "web", c.image}})
			if err != nil {
				t.Fatal(err)
			}
			c.files.check(t, result)
			others := ""
			for _, o := range result.Others {
				others += fmt.Sprintf("%s %s/%s %s;", o.Environment, o.Stack, o.Service, o.New)
			}
			if others != c.others {
				t.Errorf("others = %q, want %q", others, c.others)
			}
		})
	}
}

func TestStoredVariablesCountAsInTheCluster(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("ab", 32)
	const db = "  db: {image: 'db:${DB:?}@$SUM', ports: [$PORT]}"
	for name, c := range map[string]struct {
		image  string
		files  repository
		stored map[string]string
		want   string // the error, or the other services that change
	}{
		"of another service": {"app:2", repository{mainFile: web("app:«1|2»") + "  db: {image: db:$DB}"}, map[string]string{"DB": "1"}, ""},
		"secret":             {"app:2", repository{mainFile: web("app:«1|2»") + db}, map[string]string{"DB": "<DB>", "PORT": "<PORT>"}, ""},
		"without a cluster":  {"app:2", repository{mainFile: web("app:${TAG:-«1|2»}") + db}, nil, ""},
		"registry":           {"a.org/app:2", repository{mainFile: web("$HOST/app:«1|2»")}, map[string]string{"HOST": "a.org"}, ""},
		"profile":            {"app:2", repository{mainFile: web("app:«1|2»") + "    profiles: [a]"}, map[string]string{"COMPOSE_PROFILES": "a"}, ""},
		"below gitswarm.yaml": {"app:2", repository{
			mainFile: web("app:$TAG"), "gitswarm.yaml": environments("variables: {TAG: «1|2»}", "variables: {TAG: 1}"),
		}, map[string]string{"TAG": "0"}, ""},
		"shared with a hidden environment": {"a.org/app:2", repository{
			mainFile: web("$HOST/app:«1|2»"), "gitswarm.yaml": environments("", ""),
		}, map[string]string{"HOST": "a.org"}, "staging shop/web"},

		"over a default": {"app:2", repository{mainFile: web("app:${TAG:-1}")}, map[string]string{"TAG": "1", "N": "1"}, "`gitswarm var set shop TAG=2`"},
		"over .env": {"a.org/app:1" + digest, repository{mainFile: web("$NAME:$V"), envFile: "TAG=1\nV=$TAG"},
			map[string]string{"TAG": "1", "NAME": "a.org/app"}, "`gitswarm var set shop TAG=1" + digest + "`"},
		"not yet public":   {"app:2", repository{mainFile: web("app:${TAG:-1}")}, map[string]string{"TAG": "<TAG>"}, "stored variable TAG, which no"},
		"unknown registry": {"a.org/app:2", repository{mainFile: web("$HOST/app:1")}, nil, "variable HOST, which is not set in git"},
	} {
		t.Run(name, func(t *testing.T) {
			e := c.files.editor(t)
			e.Stored = func(environment string, _ swarm.StackName) map[string]string {
				if environment == "staging" {
					return nil
				}
				return c.stored
			}
			result, err := e.Set(t.Context(), []Target{{"shop", "web", c.image}})
			got := ""
			for _, o := range result.Others {
				got += fmt.Sprintf("%s %s/%s;", o.Environment, o.Stack, o.Service)
			}
			if err != nil {
				got = err.Error()
			}
			if c.files.check(t, result); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestTargetsThatShareATagMustAgree(t *testing.T) {
	files := repository{mainFile: web("app:$TAG") + "  job: {image: job:$TAG}", envFile: "\nTAG=«1|2»"}
	e := files.editor(t)
	e.InProcess = false
	for _, image := range []string{"job:1", "job:3"} {
		if _, err := e.Set(t.Context(), []Target{{"shop", "web", "app:2"}, {"shop", "job", image}}); !errors.Is(err, ErrConflict) {
			t.Errorf("%s: got %v, want a conflict", image, err)
		}
	}
	result, err := e.Set(t.Context(), []Target{{"shop", "web", "app:2"}, {"shop", "job", "job:2"}})
	if err != nil || len(result.Others) != 0 || len(result.Changes) != 2 || result.Changes[0] != (Change{"", "shop", "web", "app:1", "app:2", envFile, 2}) {
		t.Fatalf("got %+v, %v", result, err)
	}
	files.check(t, result)
}

func TestImpossibleEditsAreExplained(t *testing.T) {
	const inEnv = "encrypted files cannot be edited, and the image may be set in shop/.env"
	for _, c := range []struct {
		image string
		files repository
		want  string
	}{
		{"app:2", repository{mainFile: web("app:$USER"), envFile: encrypted(t, "app.env")}, inEnv},
		{"app:2", repository{mainFile: web("app:$SEEN_unencrypted"), envFile: encrypted(t, "app.env")}, inEnv},
		{"app:2", repository{mainFile: web("app:$TAG"), envFile: encrypted(t, "armored.age")}, inEnv},
		{"app:2", repository{mainFile: web("app:${TAG:-1}"), envFile: encrypted(t, "armored.age")}, inEnv},
		{"app:2.0", repository{mainFile: web("app:$A.$B"), envFile: "A=1\nB=9"}, "shop/compose.yaml:3: the image cannot be edited"},
		{"app:2\n    privileged: true", repository{mainFile: web("app:1")}, "invalid image reference"},
		{"app:2", repository{mainFile: "services: {db: {image: db}}"}, "the stack has db"},
		{"app:2", repository{mainFile: "services: {web: {build: .}}", "shop/Dockerfile": "FROM scratch"}, "the cluster builds it"},
		{"app:2", repository{"blog/compose.yaml": web("app:1")}, "the repository has [blog]"},
		{"app:2", repository{mainFile: web("app:1") + "    imagine: 1"}, "shop/compose.yaml:4"},
		{"app:x", repository{
			mainFile: web("app:$TAG"), envFile: "TAG=1", "blog/.env": "-> ../shop/.env", "blog/compose.yaml": web("blog") + "    ports: [$TAG]",
		}, "would break stack blog"},
	} {
		if _, err := c.files.editor(t).Set(t.Context(), []Target{{"shop", "web", c.image}}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.files[mainFile], err, c.want)
		}
	}
}
