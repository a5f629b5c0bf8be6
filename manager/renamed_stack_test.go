package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRevertOfASecondRenameContinuesTheStack(t *testing.T) {
	s := siteWithData(t)
	s.setVariable("PASSWORD", "first")
	rename := func(from, to, was string) {
		t.Helper()
		s.push(map[string]string{from + "/compose.yaml": "", to + "/compose.yaml": "x-gitswarm: {was: " + was + "}\n" + volumeCalled("pg", "")})
		s.synced()
		name := swarm.StackName(to)
		if problem := s.record(name).Problem; problem != nil {
			t.Fatalf("rename %s to %s: %s", from, to, problem.Text)
		}
		s.runsOnTheData(swarm.NewVolumeID(name, "pg"))
		if all := s.config.Store.View().AllVariables(); len(all) != 1 || all[0].Stack != name {
			t.Fatalf("got variables %+v, want them in %s", all, to)
		}
	}
	rename("shop", "store", "shop")
	rename("store", "mall", "store")
	rename("mall", "store", "shop")
}
