package news

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFailingImageUpdatesAlertOnceAfterTwoHours(t *testing.T) {
	since := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	cluster := Situation{Now: since.Add(time.Hour), Stacks: []swarm.StackRecord{{Name: "shop", Updates: swarm.StackUpdates{Problem: "denied", Since: since}}}}
	_, early, recheck := Find(cluster, nil)
	cluster.Now = recheck
	states, due, _ := Find(cluster, nil)
	_, again, _ := Find(cluster, states)
	if len(early) != 0 || len(again) != 0 || len(due) != 1 || due[0].Event != swarm.NewsUpdateFailed {
		t.Errorf("got %v, then %v, then %v", early, due, again)
	}
}
