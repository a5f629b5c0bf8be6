package copies_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

const volume = swarm.VolumeID("shop/data")

func hour(n int) time.Time { return time.Date(2027, 1, 4, n, 0, 0, 0, time.UTC) }

func stamp(generation uint64, since int) swarm.VolumeStamp {
	return swarm.VolumeStamp{UID: "a", Generation: generation, Created: hour(0), Since: hour(since)}
}

func node(id swarm.NodeID, state swarm.NodeState, aside ...swarm.AsideCopy) swarm.Node {
	return swarm.Node{ID: id, State: state, Description: swarm.NodeDescription{Volumes: &swarm.VolumeReport{Aside: aside}}}
}

func expectIDs(t *testing.T, list copies.List, want ...string) {
	t.Helper()
	var got []string
	for _, c := range list {
		got = append(got, c.ID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCopyOfAReturnedNodeIsOlderThanTheDataThatReplacedIt(t *testing.T) {
	// w1 failed over to w2 at 2:00, a restore followed at 3:00, and w1 returned at 4:00.
	list := copies.Of(volume, copies.State{
		Now: hour(5),
		Nodes: []swarm.Node{
			node("w1", swarm.NodeReady, swarm.AsideCopy{Volume: volume, ID: "returned", Since: hour(4), Stamp: stamp(1, 0)}),
			node("w2", swarm.NodeReady, swarm.AsideCopy{Volume: volume, ID: "replaced", Since: hour(3), Stamp: stamp(2, 2)}),
		},
		Records: []swarm.KeptVolume{{ID: volume, Node: "w2", Stamp: stamp(3, 3)}},
	})
	expectIDs(t, list, "live", "replaced", "returned")
}

func TestCopiesOfAllKindsAreOrderedByTheirData(t *testing.T) {
	backup := func(id string, began int, at swarm.NodeID, target string) swarm.Backup {
		b := swarm.Backup{Volume: volume, ID: id, Node: at, Began: hour(began), Ended: hour(began), Stamp: stamp(2, 2)}
		if target != "" {
			b.Offsite = swarm.OffsiteCopy{Target: target, Uploaded: hour(began)}
		}
		return b
	}
	failed := backup("failed", 8, "w2", "")
	failed.Problem = "exit code 1"
	list := copies.Of(volume, copies.State{
		Now:   hour(9),
		Nodes: []swarm.Node{node("w1", swarm.NodeDown), node("w2", swarm.NodeReady)},
		Records: []swarm.KeptVolume{
			{ID: volume, Node: "w1", Stamp: stamp(2, 2), Standby: swarm.StandbyCopy{Node: "w2", Taken: hour(5), Stamp: stamp(2, 2)}},
			{ID: volume, Node: "w2", Stamp: stamp(1, 0), Move: &swarm.VolumeMove{To: "w1", Ended: hour(2)}},
			{ID: "shop/other", Node: "w2"},
		},
		Backups: []swarm.Backup{
			backup("on-w2", 3, "w2", ""), backup("removed-bucket", 4, "", "old"), backup("bucket", 6, "", "new"), backup("on-w1", 7, "w1", ""), failed,
		},
		Targets: []swarm.BackupTarget{{Name: "new"}},
	})
	expectIDs(t, list, "live", "on-w1", "bucket", "standby", "removed-bucket", "on-w2", "moved")
	expectIDs(t, list.Usable(), "bucket", "standby", "on-w2", "moved")
}

func TestFoundFilesOfOtherDataAreOutdated(t *testing.T) {
	for want, disks := range map[copies.Defect][]swarm.VolumeCopy{
		copies.Intact:   {{Stamp: stamp(2, 2)}, {Stamp: swarm.VolumeStamp{UID: "b"}, Slots: "2"}},
		copies.Outdated: {{Stamp: stamp(2, 1)}, {Stamp: swarm.VolumeStamp{UID: "b"}}, {Stamp: stamp(2, 2), MovedTo: "w3"}},
	} {
		for _, disk := range disks {
			rejoined := node("w2", swarm.NodeReady)
			disk.ID = volume
			rejoined.Description.Volumes.Copies = []swarm.VolumeCopy{disk}
			records := []swarm.KeptVolume{{ID: volume, Node: "w1", Stamp: stamp(2, 2), Slots: "1"}}
			found := copies.Of(volume, copies.State{Now: hour(5), Nodes: []swarm.Node{rejoined}, Records: records}).OfKind(copies.Found)
			if len(found) != 1 || found[0].Defect != want {
				t.Errorf("files %+v: got %+v, want the defect %q", disk, found, want)
			}
		}
	}
}

func TestUndoTakesTheDataThatWasLastInUse(t *testing.T) {
	aside := func(id string, reason swarm.AsideReason, since int, of swarm.VolumeStamp) swarm.AsideCopy {
		return swarm.AsideCopy{Volume: volume, ID: id, Reason: reason, Since: hour(since), Stamp: of}
	}
	down := swarm.Node{ID: "w1", State: swarm.NodeDown, Since: hour(1)}
	dropped := swarm.KeptVolume{ID: volume, Node: "w1", Stamp: stamp(1, 0), Dropped: hour(2), Aside: true}
	retired, idle := aside("retired", swarm.AsideStandby, 5, stamp(2, 2)), aside("deleted", swarm.AsideDeleted, 4, stamp(2, 2))
	retired.Taken, idle.Taken = hour(4), hour(3)
	for want, s := range map[string]copies.State{
		"replaced": { // after a failover from w1, which is still down
			Nodes: []swarm.Node{down, node("w2", swarm.NodeReady, aside("replaced", swarm.AsideReplaced, 3, stamp(2, 2)),
				aside("of the live data", swarm.AsideStandby, 6, stamp(3, 3)))},
			Records: []swarm.KeptVolume{dropped, {ID: volume, Node: "w2", Stamp: stamp(3, 3)}},
		},
		copies.Pending: { // older data is no substitute for that on w1
			Nodes:   []swarm.Node{down, node("w2", swarm.NodeReady, aside("retired", swarm.AsideStandby, 3, stamp(1, 0)))},
			Records: []swarm.KeptVolume{dropped},
		},
		"deleted": {Nodes: []swarm.Node{ // its standby copy was synced after its last write
			node("w1", swarm.NodeReady, aside("empty", swarm.AsideEmpty, 6, stamp(3, 5)), idle), node("w2", swarm.NodeReady, retired),
		}},
	} {
		s.Now = hour(7)
		if got, _ := copies.Of(volume, s).ForUndo(); got.ID != want {
			t.Errorf("got %q, want %q", got.ID, want)
		}
	}
}

func TestRestoreTakesAnyCopyOnlyIfTheDataIsLost(t *testing.T) {
	for want, change := range map[string]func(*copies.State){
		"backup":  func(*copies.State) {},
		"standby": func(s *copies.State) { s.Nodes[0].State = swarm.NodeDown },
		"deleted": func(s *copies.State) {
			s.Records, s.Nodes[0] = nil, node("w1", swarm.NodeReady, swarm.AsideCopy{Volume: volume, ID: "deleted", Since: hour(5), Stamp: stamp(2, 2)})
		},
		"found": func(s *copies.State) {
			s.Records[0].Fault = swarm.VolumeMissing
			s.Nodes[1].Description.Volumes.Copies = []swarm.VolumeCopy{{ID: volume, Stamp: stamp(2, 2)}}
		},
	} {
		s := copies.State{
			Now:     hour(6),
			Nodes:   []swarm.Node{node("w1", swarm.NodeReady), node("w2", swarm.NodeReady), node("w3", swarm.NodeReady)},
			Records: []swarm.KeptVolume{{ID: volume, Node: "w1", Stamp: stamp(2, 2), Standby: swarm.StandbyCopy{Node: "w2", Taken: hour(4), Stamp: stamp(2, 2)}}},
			Backups: []swarm.Backup{
				{Volume: volume, ID: "backup", Node: "w2", Began: hour(3), Ended: hour(3), Stamp: stamp(2, 2)},
				{ // by a cluster that was restored from this one's state
					Volume: volume, ID: "forked", Node: "w2", Began: hour(5), Ended: hour(5), Epoch: "other",
					Stamp: swarm.VolumeStamp{UID: "b", Generation: 3, Since: hour(4), Epoch: "other"},
				},
			},
		}
		s.Nodes[2].Description.Volumes.Copies = []swarm.VolumeCopy{{ID: volume, Stamp: stamp(1, 0)}}
		if change(&s); s.Records == nil {
			s.Backups, s.Nodes = s.Backups[:1], s.Nodes[:2]
		}
		if got, err := copies.Of(volume, s).ForRestore(s.Now); got.ID != want || err != nil {
			t.Errorf("got %q and %v, want %q", got.ID, err, want)
		}
	}
}

func TestASeedIsListedLastAndNeverChosen(t *testing.T) {
	seed := swarm.AsideCopy{Volume: volume, ID: "seed-1", Reason: swarm.AsideSeed, Since: hour(4)}
	s := copies.State{Now: hour(5), Nodes: []swarm.Node{node("w1", swarm.NodeReady, seed)}}
	list := copies.Of(volume, s)
	expectIDs(t, list.OfKind(copies.Seed), "seed-1")
	expectIDs(t, list.Awaiting(0, s))
	expectIDs(t, list.NewerThan(copies.Copy{ID: copies.File, Taken: hour(1)}))
	if c, err := list.ForRestore(s.Now); err == nil {
		t.Errorf("a restore takes %s", c.Describe())
	}
	if c, found := list.ForUndo(); found {
		t.Errorf("an undo takes %s", c.Describe())
	}

	s.Backups = []swarm.Backup{{Volume: volume, ID: "backup", Node: "w1", Began: hour(1), Ended: hour(1)}}
	expectIDs(t, copies.Of(volume, s), "backup", "seed-1")
}

func TestRejectedDataIsNotPreferredToABackup(t *testing.T) {
	for name, tt := range map[string]struct {
		restore swarm.Restore
		want    string
	}{
		"undo on another node":      {swarm.Restore{Phase: swarm.RestoreDone, Staging: swarm.Staging{Undo: "earlier"}}, "backup"},
		"undo by copying":           {swarm.Restore{Phase: swarm.RestoreDone, Staging: swarm.Staging{Copy: "earlier"}}, "backup"},
		"restore on its node":       {swarm.Restore{Phase: swarm.RestoreDone, ID: "aside"}, "backup"},
		"failed undo":               {swarm.Restore{Phase: swarm.RestoreFailed, Staging: swarm.Staging{Undo: "earlier"}}, "aside"},
		"restore while it was down": {swarm.Restore{Phase: swarm.RestoreDone, Staging: swarm.Staging{Copy: "standby"}}, "aside"},
	} {
		tt.restore.Volume, tt.restore.Before = volume, stamp(2, 2)
		list := copies.Of(volume, copies.State{
			Now: hour(5),
			Nodes: []swarm.Node{
				node("w1", swarm.NodeDown),
				node("w2", swarm.NodeReady, swarm.AsideCopy{Volume: volume, ID: "aside", Since: hour(3), Stamp: stamp(2, 2)}),
			},
			Records:  []swarm.KeptVolume{{ID: volume, Node: "w1", Stamp: stamp(3, 3)}},
			Backups:  []swarm.Backup{{Volume: volume, ID: "backup", Node: "w2", Began: hour(1), Ended: hour(1), Stamp: stamp(1, 0)}},
			Restores: []swarm.Restore{tt.restore},
		})
		advised, _ := list.Usable().Newest()
		restored, err := list.ForRestore(hour(5))
		if undone, _ := list.ForUndo(); advised.ID != tt.want || restored.ID != tt.want || undone.ID != "aside" {
			t.Errorf("%s: %q is advised, a restore takes %q (%v) and an undo %q; want %q", name, advised.ID, restored.ID, err, undone.ID, tt.want)
		}
	}
}
