package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestSubmodulesAreBuiltAndMounted(t *testing.T) {
	w := withBuilder(t)
	lib, err := shared.NewRepo(filepath.Base(w.repo.Work) + "-lib")
	must(t, err)
	release := func(files map[string]string) {
		t.Helper()
		must(t, lib.Write(files))
		commit, err := lib.Push("release")
		must(t, err)
		must(t, w.repo.Pin("shop/lib", lib.Bare, commit))
	}
	release(map[string]string{"app/Dockerfile": strings.ReplaceAll(dockerfile, "REGISTRY", w.Registry), "app/version": "one", "site/index.html": "first"})
	must(t, w.repo.Pin("shop/unused", lib.Bare+".absent", strings.Repeat("1", 40)))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": "services: {web: {build: lib/app, volumes: [\"./lib/site:/site:ro\"], stop_grace_period: 1s, " + instant + "}}\n",
	}), 0)
	w.expectBuilt("at first", "shop/web", "one", 1)

	release(map[string]string{"site/index.html": "second"})
	w.wait(w.push(nil), 0)
	expect(t, "the mounted file", w.run(0, "exec", "shop/web", "--", "cat", "/site/index.html"), "second")
	w.expectBuilt("after a bump that leaves the context alone", "shop/web", "one", 1)

	release(map[string]string{"app/version": "two"})
	w.wait(w.push(nil), 0)
	w.expectBuilt("after a bump that changes the context", "shop/web", "two", 2)
}
