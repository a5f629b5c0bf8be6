package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestThePageSaysWhatAnUpgradeLeftAsItWas(t *testing.T) {
	shot := Snapshot{Stacks: []swarm.StackRecord{
		{Name: "shop", Reread: &swarm.Reread{Plan: "p-1", Why: "web: health"}},
		{Name: "blog", Reread: &swarm.Reread{Why: "refused"}},
		{Name: "wiki"},
	}}
	got := shot.rereadProblems()
	if len(got) != 2 || got[0].Action.command != "gitswarm approve p-1" || got[1].Action.command != "gitswarm inspect blog" {
		t.Errorf("it says %+v", got)
	}
}

func TestThePageNamesFilesThatAPersonWouldTakeForStacks(t *testing.T) {
	over := []swarm.Finding{{Class: swarm.Honoured, File: "docker-compose.dev.yml"}, {Class: swarm.Warned, File: "shop/docker-stack.yml"}}
	shot := Snapshot{Sources: []swarm.Source{{ID: "a", Status: swarm.SourceStatus{PassedOver: over}}, {ID: "b", Status: swarm.SourceStatus{PassedOver: over[:1]}}}}
	got := shot.skippedFileProblems()
	if len(got) != 1 || got[0].Subject != "a" || !strings.HasPrefix(got[0].Text, "shop/docker-stack.yml looks like a stack") {
		t.Errorf("it says %+v", got)
	}
}

func TestThePageSaysWhatAForgeRefuses(t *testing.T) {
	shot := Snapshot{Sources: []swarm.Source{{ID: "a", Unreviewed: "the token needs more"}, {ID: "b"}, {ID: "c", Unreported: "no token"}}}
	got := New(shot).Problems
	if len(got) != 2 || got[0].Text != "pull_requests: the token needs more" || got[1].Subject != "c" || got[1].Text != "commit_status: no token" {
		t.Errorf("it says %+v", got)
	}
}
