package pullrequests

import (
	"errors"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/testutil/partialclone"
	"github.com/gitswarm/gitswarm/swarm"
)

// Without its override, a preview would run with the settings of production.
func TestAnOverrideThatCannotBeFetchedIsNotLeftOut(t *testing.T) {
	for _, fetched := range [][]string{nil, {"shop/preview.yaml"}} { // then only the file that it names is missing
		server := partialclone.Serve(t, files{
			"deploy/README": "text", "shop/preview.yaml": "services: {web: {env_file: preview.env}}", "shop/preview.env": "A=1",
		})
		source := swarm.Source{ID: "infra", URL: server.URL + "/.git", Path: "deploy"}
		accepted, err := gitsync.New(gitsync.Config{Dir: t.TempDir()}).Fetch(t.Context(), source, swarm.Credential{})
		must(t, err)
		for _, name := range fetched {
			_, err := accepted.Tree.Stat(name)
			must(t, err)
		}
		server.Close()

		a := &applier{accepted: accepted}
		a.rules.Overrides = []string{"preview.yaml"}
		a.commit, err = gitsync.FromDir(t.TempDir())
		must(t, err)
		m := &member{found: gitsync.Found{Dir: "shop"}}
		if _, err := a.addOverrides(&Rendering{Found: m.found}, m); !errors.Is(err, gitsync.ErrNotFetched) {
			t.Errorf("after fetching %v: got %v, want the failed fetch", fetched, err)
		}
	}
}
