package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestWaitForACommitThatWasRolledBackNamesTheRetry(t *testing.T) {
	l := newCommitLog()
	l.deploy("bbbb")
	l.shop.Quarantine = []swarm.Quarantined{{Revision: l.shop.Head.Revision, Content: l.shop.Head.Content, Manual: true}}
	l.shop.Problem = &swarm.Problem{Kind: swarm.ProblemQuarantine}
	l.run("aaaa")
	if got := l.wantExit(t, "shop", "bbbb", CodeSuperseded); !strings.Contains(got.Text, "gitswarm retry shop") {
		t.Errorf("got %q", got.Text)
	}
}

func TestWaitForTheRevertOfAnUpgradeEndsWithItsReason(t *testing.T) {
	l := newCommitLog()
	l.record("bbbb", changelog.State{Outcome: changelog.Pending}, "shop")
	to, load := rendered("bbbb"), l.snap.Content
	l.shop.Head, l.shop.Accepted = to, to
	l.shop.Rollout = swarm.Rollout{ID: 2, To: to, Phase: swarm.PhaseWaiting, Why: "run `gitswarm volume undo shop/data`"}
	l.snap.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
		if digest == to.Content {
			return &swarm.Stack{Services: []swarm.Service{{Name: "db", Image: swarm.ImageFacts{Major: "15"}}}}, true
		}
		return load(digest)
	}
	l.wantExit(t, "shop", "bbbb", CodeTimeout)
	l.snap.Restores = []swarm.Restore{{
		Volume: "shop/data", Service: "shop/db", Phase: swarm.RestoreDone,
		Staging: swarm.Staging{Began: time.Unix(1, 0), UpgradeFrom: "15", UpgradeTo: "18"},
	}}
	if got := l.wantExit(t, "shop", "bbbb", CodeHeld); !strings.Contains(got.Text, "gitswarm volume undo shop/data") {
		t.Errorf("got %q", got.Text)
	}
}
