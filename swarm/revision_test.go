package swarm

import "testing"

func TestABranchMayContainAnAtSign(t *testing.T) {
	r := NewRevision("release@eu", "3f2c91ab04")
	if r.Branch() != "release@eu" || r.Commit() != "3f2c91ab04" || r.Short() != "release@eu@3f2c91a" {
		t.Errorf("got branch %q, commit %q and short form %q", r.Branch(), r.Commit(), r.Short())
	}
}
