package root

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func TestServiceOfTheProjectNeedsNoStackUnlessAStackHasItsName(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	local := control.LocalCluster{
		Stacks: []string{"blog", "shop"}, Dirs: map[string]string{"blog": "/elsewhere", "shop": filepath.Dir(dir)},
		URLs: map[string][]string{"shop/web": nil, "shop/db": nil, "shop/blog": nil, "blog/proxy": nil},
	}
	for line, want := range map[string]string{
		"logs": "shop", "logs web": "shop/web", "logs web.2": "shop/web.2", "logs blog": "blog", "logs proxy": "proxy", "logs shop web": "shop web",
		"logs db web": "shop/db shop/web",
		"exec db db":  "shop/db db", "restart web db": "shop/web shop/db", "scale web=2": "shop/web=2", "cp web db:/tmp": "web shop/db:/tmp",
	} {
		words := strings.Fields(line)
		if got := strings.Join(targetForms[words[0]].qualify(words[1:], func() control.LocalCluster { return local }), " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestCommandsFindTheProjectThatUpStarted(t *testing.T) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err == nil {
		err = os.CopyFS(home, fstest.MapFS{"compose.yaml": {}, "shop/docker/dev.yml": {}, "web/compose.yaml": {}, "new/compose.yaml": {}})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GITSWARM_HOST", echoDaemon(t, control.LocalCluster{
		Stacks: []string{"shop", "web"}, Dirs: map[string]string{"shop": home + "/shop/docker", "web": home + "/web"},
		URLs: map[string][]string{"shop/db": nil, "web/db": nil, "web/web": nil},
	}))
	for _, test := range []struct{ dir, file, line, want string }{
		{"shop", "", "exec db sh", `"shop/db"`},
		{"shop", "", "stop", "usage:"},
		{".", "", "exec db sh", `"db"`},
		{"shop", "docker/dev.yml", "logs", "target=shop"},
		{"web", "../shop/docker/dev.yml:other.yml", "exec db sh", `"shop/db"`},
		{"web", "", "exec -e NAME db sh", `"web/db"`},
		{"shop/docker", "", "exec -e A=b --env staging db sh", "not found in environment staging"},
		{"web", "", "run web", `"web/web"`},
		{"web", "", "run cache", "`gitswarm up cache` first"},
		{"new", "", "run db", "`gitswarm up` first"},
	} {
		t.Chdir(filepath.Join(home, test.dir))
		t.Setenv("COMPOSE_FILE", test.file)
		cmd := Command(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
		if got := fmt.Sprint(execute(t.Context(), cmd, strings.Fields(test.line))); !strings.Contains(got, test.want) {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
