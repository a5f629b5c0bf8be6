package status

import "testing"

func TestFailingControllerIsShownInOneLineAndOnlyToUnrestrictedCallers(t *testing.T) {
	s := Snapshot{Controllers: []FailingController{{Name: "stacks", Item: "shop", Error: "read blob: input/output error\nsecond error"}}}
	if got := s.problems(nil); len(got) != 1 || got[0].Subject+" "+got[0].Text != "stacks controller keeps failing on shop: read blob: input/output error" {
		t.Errorf("got %+v", got)
	}
	if s.Restricted = true; len(s.problems(nil)) > 0 {
		t.Error("a restricted caller sees the error")
	}
}
