package store

import (
	"errors"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// volumeStates describes the volume's record on each node that has one.
func volumeStates(l *log) (states []string) {
	for _, v := range l.view().VolumesOf("shop") {
		switch {
		case v.Held:
			states = append(states, string(v.Node)+" held")
		case !v.Dropped.IsZero():
			states = append(states, string(v.Node)+" released")
		default:
			states = append(states, string(v.Node))
		}
	}
	return states
}

func TestVolumeLocationFollowsRestore(t *testing.T) {
	const lost = swarm.RestoreFailed + 1 // failed, and the previous data is gone
	for _, tc := range []struct {
		name  string
		to    swarm.NodeID
		steps []swarm.RestorePhase
		want  [][]string
	}{
		{"in place", "n1", []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreStarting, swarm.RestoreFilling, swarm.RestoreDone},
			[][]string{{"n1 held"}, {"n1"}, {"n1"}, {"n1"}}},
		{"in place, rolled back", "n1", []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreStarting, swarm.RestoreReturning, swarm.RestoreFailed},
			[][]string{{"n1 held"}, {"n1"}, {"n1 held"}, {"n1"}}},
		{"in place, node removed", "n1", []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreReturning, lost},
			[][]string{{"n1 held"}, {"n1 held"}, {"n1"}}},
		{"to another node, old node removed", "n2", []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreCopying, swarm.RestoreReturning, lost},
			[][]string{{"n1 held"}, {"n1 released", "n2 held"}, {"n1 released", "n2 held"}, {"n1 released", "n2"}}},
		{"to another node, rolled back", "n2", []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreStarting, swarm.RestoreReturning, swarm.RestoreFailed},
			[][]string{{"n1 held"}, {"n1 released", "n2"}, {"n1 released", "n2 held"}, {"n1", "n2 released"}}},
	} {
		l := withShop(t)
		cmd := l.decide(swarm.Decision{})
		cmd.Decide.Volumes = []swarm.KeptVolume{{ID: "shop/data", Node: "n1"}}
		l.do(cmd)
		restore := swarm.Restore{Volume: "shop/data", ID: "20261221-120000", Backup: "20261221-031500", Node: "n1", To: tc.to}
		for i, phase := range tc.steps {
			restore.Phase = phase
			if phase == lost {
				restore.Phase, restore.Node = swarm.RestoreFailed, ""
			}
			l.do(Command{PutRestore: &restore})
			if got := volumeStates(l); !slices.Equal(got, tc.want[i]) {
				t.Errorf("%s, %s: volume states = %q, want %q", tc.name, phase, got, tc.want[i])
			}
			if err := l.try(Command{PutRestore: &restore}); !errors.Is(err, ErrStale) {
				t.Errorf("%s, %s: repeated step: got %v, want ErrStale", tc.name, phase, err)
			}
			other := restore
			other.ID, other.Phase = "20261221-130000", swarm.RestoreStopping
			if err := l.try(Command{PutRestore: &other}); !restore.Phase.Ended() && !errors.Is(err, ErrStale) {
				t.Errorf("%s, %s: concurrent restore: got %v, want ErrStale", tc.name, phase, err)
			}
		}
	}
}

func TestRestoreKeepsVolumeOperatorCreated(t *testing.T) {
	l := withShop(t)
	l.do(Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "n1", Asked: true}})
	restore := swarm.Restore{Volume: "shop/data", ID: "20261221-120000", Node: "n1", To: "n2"}
	for _, restore.Phase = range []swarm.RestorePhase{swarm.RestoreStopping, swarm.RestoreStarting} {
		l.do(Command{PutRestore: &restore})
	}
	for _, v := range l.view().VolumesOf("shop") {
		if !v.Asked {
			t.Errorf("volume on node %s is no longer marked as created by an operator", v.Node)
		}
	}
}

func TestCopyLeftByAMoveFollowsARestoreToAnotherNode(t *testing.T) {
	l := withShop(t)
	cmd := l.decide(swarm.Decision{})
	cmd.Decide.Volumes = []swarm.KeptVolume{
		{ID: "shop/data", Node: "n1", Move: &swarm.VolumeMove{To: "n2", Ended: l.view().Now()}}, {ID: "shop/data", Node: "n2"},
	}
	l.do(cmd)
	restore := swarm.Restore{Volume: "shop/data", ID: "20261221-120000", Node: "n2", To: "n3", Staging: swarm.Staging{Began: l.view().Now()}}
	for _, restore.Phase = range []swarm.RestorePhase{swarm.RestorePreparing, swarm.RestoreHolding, swarm.RestoreSwitching, swarm.RestoreResuming} {
		l.do(Command{PutRestore: &restore})
	}
	if old := l.view().VolumesOf("shop")[0]; !old.Moved() || old.Move.To != "n3" {
		t.Errorf("the old copy has move %+v, so it never expires; want it to lead to n3", old.Move)
	}
}
