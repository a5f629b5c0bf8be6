package sources

import (
	"errors"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/testutil/partialclone"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestACommitThatCannotBeFetchedIsNotTakenToHaveNoStacks(t *testing.T) {
	server := partialclone.Serve(t, map[string]string{
		"deploy/gitswarm.yaml": "environments: {production: {stacks: [{path: shop, files: [../../common/shop.yaml]}]}}",
		"deploy/shop/README":   "text", "common/shop.yaml": "services: {web: {image: web}}",
	})
	source := swarm.Source{ID: "main", URL: server.URL + "/.git", Path: "deploy"}
	commit, err := gitsync.New(gitsync.Config{Dir: t.TempDir()}).Fetch(t.Context(), source, swarm.Credential{})
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	c := comparison{source: source, search: gitsync.Search{Path: source.Path}}
	if names, err := c.changedStacks(commit.Tree, nil); !errors.Is(err, gitsync.ErrNotFetched) {
		t.Errorf("got %v, %v, want the failed fetch", names, err)
	}
}
