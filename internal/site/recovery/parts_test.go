package recovery

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestEachReplicaGetsItsOwnBackup(t *testing.T) {
	in := lostSite()
	v := &in.Volumes[0]
	v.Wanted, v.Records, v.Backups = "1-3", nil, nil
	for slot, node := range []swarm.NodeID{"old", "other", "third", "scaled away"} {
		v.Records = append(v.Records, swarm.KeptVolume{ID: v.ID, Node: node, Slots: swarm.NewSlotSet(slot + 1)})
	}
	for i, slots := range []swarm.SlotSet{"", "2", "2"} { // an older build took the first
		v.Backups = append(v.Backups, offsiteBackup(fmt.Sprint("b", i)))
		v.Backups[i].Slots = slots
	}
	want := func(states, starts string) {
		t.Helper()
		var gotStates, gotStarts string
		plan := Decide(in)
		for _, v := range plan.Volumes {
			gotStates += fmt.Sprintf("%s:%s ", v.Replicas, v.State)
		}
		for _, b := range plan.Start {
			gotStarts += fmt.Sprintf("%s:%s ", b.Slots, b.ID)
		}
		if gotStates != states || gotStarts != starts || len(plan.Lost) != 1 {
			t.Errorf("states %q, starts %q, lost %v; want %q and %q", gotStates, gotStarts, plan.Lost, states, starts)
		}
	}
	want("1:pending 2:pending 3:waiting 4:resolved ", "1:b0 2:b2 ")
	v.Restores = attempts(1, swarm.RestoreLoading, "")
	v.Restores[0].Slots = "1"
	want("1:restoring 2:pending 3:waiting 4:resolved ", "")
	v.Restores[0].Phase = swarm.RestoreDone
	want("1:restored 2:pending 3:waiting 4:resolved ", "2:b2 ")
}
