package changelog

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestResumedRemovalIsNotRecordedForACommitThatHasTheStack(t *testing.T) {
	resumed := swarm.StackRecord{Name: "shop", Removing: true}
	failed := resumed
	failed.Rollout.Handover.Failed = true
	if _, part := Unrecorded(failed, resumed, nil); part == nil || !part.Removes {
		t.Fatalf("got %+v, want a removal", part)
	}

	resumed.Head.Content, resumed.Problem = "sha256:1", &swarm.Problem{Kind: swarm.ProblemApproval}
	if _, part := Unrecorded(failed, resumed, nil); part != nil {
		t.Errorf("got %+v, want no part", part)
	}
}
