package root

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api"
)

func TestServiceOfTheProjectNeedsNoStackUnlessAStackHasItsName(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	local := api.LocalCluster{
		Stacks: []string{"blog", "shop"}, Dirs: map[string]string{"blog": "/elsewhere", "shop": filepath.Dir(dir)},
		URLs: map[string][]string{"shop/web": nil, "shop/db": nil, "shop/blog": nil, "blog/proxy": nil},
	}
	for line, want := range map[string]string{
		"logs": "shop", "logs web": "shop/web", "logs web.2": "shop/web.2", "logs blog": "blog", "logs proxy": "proxy", "logs shop web": "shop web",
		"logs db web": "shop/db shop/web",
		"exec db db":  "shop/db db", "restart web db": "shop/web shop/db", "scale web=2": "shop/web=2", "cp web db:/tmp": "web shop/db:/tmp",
	} {
		words := strings.Fields(line)
		if got := strings.Join(targetForms[words[0]].qualify(words[1:], func() api.LocalCluster { return local }), " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
