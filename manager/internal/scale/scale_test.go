package scale

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func revision(commit swarm.Revision, spec swarm.Digest, replicas int) Revision {
	return Revision{commit, &swarm.Stack{Services: []swarm.Service{{Name: "web", Spec: spec, Replicas: replicas}}}}
}

func TestScalePassesOnlyToRevisionsThatLeaveTheServiceAlone(t *testing.T) {
	healthy, fix := revision("a", "old", 1), revision("b", "new", 1)
	for name, c := range map[string]struct {
		base, next  Revision
		scaledAgain bool
		want        int
	}{
		"commit for another service": {healthy, revision("b", "old", 1), false, 5},
		"commit for the service":     {healthy, fix, false, 1},
		"variable":                   {healthy, revision("a", "new", 1), false, 5},
		"variable for the replicas":  {healthy, revision("a", "old", 2), false, 2},
		"superseding commit":         {fix, revision("c", "new", 1), false, 1},
		"variable during a rollout":  {fix, revision("b", "newer", 1), false, 1},
		"revert during a rollout":    {fix, revision("c", "old", 1), false, 5},
		"scale during a rollout":     {fix, revision("c", "new", 1), true, 5},
	} {
		record := swarm.StackRecord{Scale: map[string]int{"web": 5}}
		if !c.scaledAgain {
			record.ScaleEnds = Ends(record, c.base, healthy)
		}
		record.ScaleEnds = Ends(record, c.next, c.base, healthy)
		got, scaled := record.ReplicasOf(&c.next.Stack.Services[0])
		if ended := Ended(record, c.next.Stack); got != c.want || slices.Contains(ended, "web") == scaled {
			t.Errorf("%s: got %d replicas, want %d; success ends %v", name, got, c.want, ended)
		}
		if got, _ := record.ReplicasOf(&healthy.Stack.Services[0]); got != 5 || len(Ended(record, healthy.Stack)) > 0 {
			t.Errorf("%s: the healthy revision has lost its scale", name)
		}
	}
}
