package forge

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

func TestPullRequestIsOpenedFoundEditedAndClosed(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, r *Repository) {
		ctx := t.Context()
		forge.Open(forgetest.Pull{Number: 1, Branch: "bump/shop", Base: "main", Fork: true})
		forge.Open(forgetest.Pull{Number: 2, Branch: "bump/shop", Base: "main", Closed: true, Merged: true})
		if p, found, err := r.FindPullRequest(ctx, "bump/shop", "main"); found || err != nil {
			t.Fatalf("found %+v, %v; want neither the fork's nor the merged one", p, err)
		}
		if p, err := r.Proposal(ctx, 2); err != nil || !p.Merged || p.Open {
			t.Errorf("got %+v, %v; want merged", p, err)
		}
		want, err := r.OpenPullRequest(ctx, Proposal{Head: "bump/shop", Base: "main", Title: "1.5", Body: "first"})
		if err != nil || want.Number != 3 || want.URL == "" || !want.Open || want.Body != "first" {
			t.Fatalf("opened %+v, %v", want, err)
		}
		for number := 4; number < 60; number++ { // moves it to a later page
			forge.Open(forgetest.Pull{Number: number, Branch: "other", Base: "main"})
		}
		want.Title, want.Body = "1.6", "second"
		if err := r.EditPullRequest(ctx, 3, want.Title, want.Body); err != nil {
			t.Fatal(err)
		}
		if got, _, err := r.FindPullRequest(ctx, "bump/shop", "main"); got != want {
			t.Errorf("found %+v, %v; want %+v", got, err, want)
		}
		if err := r.ClosePullRequest(ctx, 3); err != nil {
			t.Fatal(err)
		}
		want.Open = false
		if got, err := r.Proposal(ctx, 3); got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}
