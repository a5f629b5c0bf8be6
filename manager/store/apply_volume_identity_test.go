package store

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// reportCopies simulates a node reporting its volume directories.
func (l *log) reportCopies(node swarm.NodeID, copies ...swarm.VolumeCopy) {
	l.t.Helper()
	l.do(Command{PutNode: &swarm.Node{ID: node, State: swarm.NodeReady, Description: swarm.NodeDescription{Volumes: &swarm.VolumeReport{Copies: copies}}}})
}

func (l *log) volumeOn(node swarm.NodeID) swarm.KeptVolume {
	v, _ := get[swarm.KeptVolume](l.db.Txn(false), tableVolumes, volumeKey("shop/data", node))
	return v
}

// confirmStamp simulates a node writing and reporting its assigned stamp.
func (l *log) confirmStamp(node swarm.NodeID) swarm.VolumeCopy {
	l.t.Helper()
	disk := swarm.VolumeCopy{ID: "shop/data", Stamp: l.volumeOn(node).Stamp}
	l.reportCopies(node, disk)
	return disk
}

// withStampedVolume returns a log in which shop/data existed on n1 before the node was upgraded and
// has since been stamped.
func withStampedVolume(t *testing.T) (*log, swarm.VolumeCopy) {
	l := withVolumes(t, "n1")
	if stamp := l.volumeOn("n1").Stamp; stamp.UID != "" {
		t.Fatalf("volume has stamp %+v before any report; older managers could not read this state", stamp)
	}
	l.reportCopies("n1", swarm.VolumeCopy{ID: "shop/data"})
	l.reportCopies("n2")
	disk := l.confirmStamp("n1")
	if v := l.volumeOn("n1"); v.Stamp.UID == "" || v.Stamp.Generation != 1 || v.StampState != swarm.StampWritten || v.Fault != "" {
		t.Fatalf("existing volume = %+v, want a written stamp of generation 1", v)
	}
	return l, disk
}

func TestVolumeFaultFollowsNodeReport(t *testing.T) {
	l, first := withStampedVolume(t)
	l.do(Command{MoveVolumes: move("n1", "n2", 1)}, Command{MoveVolumes: ended(move("n1", "n2", 1), "")})
	l.reportCopies("n2") // sent before the files arrived
	if v := l.volumeOn("n2"); v.Fault != "" || !v.Stamp.Supersedes(first.Stamp) {
		t.Fatalf("volume after a move = %+v, want a newer stamp and no fault", v)
	}
	second := l.confirmStamp("n2")
	for fault, copies := range map[swarm.VolumeFault][]swarm.VolumeCopy{
		swarm.VolumeMissing:  nil,
		swarm.VolumeReplaced: {{ID: "shop/data"}},
		swarm.VolumeStale:    {first},
	} {
		if l.reportCopies("n2", copies...); l.volumeOn("n2").Fault != fault {
			t.Errorf("fault = %q, want %q", l.volumeOn("n2").Fault, fault)
		}
		if l.try(Command{MoveVolumes: move("n2", "n3", 2)}) == nil {
			t.Fatalf("a %s volume was allowed to move, which would make it the next generation", fault)
		}
		if l.reportCopies("n2", second); l.volumeOn("n2").Fault != "" {
			t.Errorf("volume is still %s after its files came back", fault)
		}
	}
}

func TestRestoredStateFollowsNewestCopy(t *testing.T) {
	for name, before := range map[string]func(*log){
		"no move":       func(*log) {},
		"during a move": func(l *log) { l.do(Command{MoveVolumes: move("n1", "n2", 1)}) },
		"after the resumed move failed": func(l *log) {
			l.do(Command{MoveVolumes: move("n1", "n2", 1)}, Command{MoveVolumes: ended(move("n1", "n2", 1), "node n2 was lost")})
		},
	} {
		for _, replaced := range []bool{false, true} {
			l, old := withStampedVolume(t)
			before(l)
			newer := swarm.VolumeCopy{ID: old.ID, Stamp: old.Stamp.Next(noon.AddDate(0, 0, 1))}
			if replaced {
				newer.Stamp.UID, newer.Stamp.Replaces = "other", old.Stamp.UID
			}
			l.reportCopies("n3", old) // a cloned disk
			l.reportCopies("n2", newer)
			l.reportCopies("n1", old)
			if n1, n2, n3 := l.volumeOn("n1"), l.volumeOn("n2"), l.volumeOn("n3"); !n1.Moved() || n2.ID == "" || !n2.Current() || n3.ID != "" {
				t.Errorf("%s, replaced %t: unexpected records %+v, %+v and %+v", name, replaced, n1, n2, n3)
			}
		}
	}
}

func TestReleasedVolumeGetsNewIdentity(t *testing.T) {
	l, old := withStampedVolume(t)
	l.do(Command{DropVolumes: []swarm.KeptVolume{{ID: "shop/data", Node: "n1", Aside: true}}})
	l.makeVolume("n2")
	l.reportCopies("n1", old) // the node comes back
	if next := l.volumeOn("n2").Stamp; next.UID == old.Stamp.UID || !next.Supersedes(old.Stamp) || l.volumeOn("n1").Current() {
		t.Errorf("new volume has stamp %+v, want it to supersede the released volume %+v", next, l.volumeOn("n1"))
	}
	l.do(Command{DropVolumes: []swarm.KeptVolume{l.volumeOn("n1")}})
	if found := swarm.UnrecordedCopies("shop/data", l.view().Nodes(), nil); len(found) > 0 {
		t.Errorf("the removed volume is still reported: %+v", found)
	}
}

func TestOnlySuccessfulRestoreKeepsBackupIdentity(t *testing.T) {
	for _, c := range []struct {
		node swarm.NodeID // node that has the previous data
		end  swarm.RestorePhase
		want func(got, old swarm.VolumeStamp) bool
	}{
		{"n1", swarm.RestoreDone, func(got, old swarm.VolumeStamp) bool { return got.UID == old.UID && got.Generation == 2 }},
		{"n1", swarm.RestoreFailed, func(got, old swarm.VolumeStamp) bool { return got == old }},
		{"", swarm.RestoreFailed, func(got, old swarm.VolumeStamp) bool { return got.UID != "" && got.UID != old.UID }},
	} {
		l, old := withStampedVolume(t)
		if c.node == "" {
			l.do(Command{DropVolumes: []swarm.KeptVolume{{ID: "shop/data", Node: "n1", Aside: true}}})
		}
		restore := swarm.Restore{Volume: "shop/data", ID: "1", Node: c.node, To: "n2", Phase: swarm.RestoreStarting, Before: old.Stamp, After: old.Stamp}
		l.do(Command{PutRestore: &restore})
		l.reportCopies("n2", swarm.VolumeCopy{ID: "shop/data"})
		restore.Phase = c.end
		l.do(Command{PutRestore: &restore})
		for _, v := range l.view().VolumesOf("shop") {
			if v.Current() && (v.Fault != "" || !c.want(v.Stamp, old.Stamp)) {
				t.Errorf("restore %s, previous data on %q: unexpected volume %+v", c.end, c.node, v)
			}
		}
	}
}

func TestImportAwaitsVolumeReports(t *testing.T) {
	l, _ := withStampedVolume(t)
	awaitVolumeReports(l.db, "n3")
	l.reportCopies("n2", swarm.VolumeCopy{ID: "_/media", Stamp: swarm.VolumeStamp{UID: "made later", Generation: 1}})
	for _, node := range l.view().Nodes() {
		if node.AwaitsVolumeReport() != (node.ID == "n1") {
			t.Errorf("node %s has report %+v", node.ID, node.Description.Volumes)
		}
	}
	if created := l.view().VolumesOf("_"); len(created) != 1 || !created[0].Asked {
		t.Errorf("volume created by an operator after the backup: got %+v", created)
	}
}

func TestRestoredStateFollowsOnlyItsOwnHistory(t *testing.T) {
	backedUp := noon.AddDate(0, 0, 2)
	earlier, later := backedUp.Add(-time.Hour), backedUp.Add(time.Hour)
	for name, test := range map[string]struct {
		since    time.Time
		epoch    swarm.Epoch
		followed bool
	}{
		"moved after the backup":              {later, "", true},
		"moved by an earlier restore":         {later, swarm.Epoch("").Next(later, "a", false), true},
		"a rehearsal":                         {later, swarm.Epoch("").Next(later, "a", true), false},
		"a rehearsal of a build of no epochs": {earlier, "", false},
		"a successor":                         {later, swarm.Epoch("").Next(later.AddDate(1, 0, 0), "a", false), false},
	} {
		l, old := withStampedVolume(t)
		l.do(Command{PutCluster: &swarm.Cluster{Epoch: swarm.Epoch("").Next(later.Add(time.Hour), "b", false), RestoredFrom: backedUp}})
		disk := swarm.VolumeCopy{ID: old.ID, Stamp: old.Stamp.Next(test.since)}
		disk.Stamp.Epoch = test.epoch
		if l.reportCopies("n2", disk); l.volumeOn("n1").Moved() != test.followed {
			t.Errorf("%s: records are %+v and %+v", name, l.volumeOn("n1"), l.volumeOn("n2"))
		}
	}
}

func TestSupersededSiteCannotOvertakeAVolume(t *testing.T) {
	l, old := withStampedVolume(t)
	epoch := swarm.Epoch("").Next(noon, "b", false)
	l.do(Command{PutCluster: &swarm.Cluster{Epoch: epoch}})
	l.do(Command{MoveVolumes: move("n1", "n2", 1)}, Command{MoveVolumes: ended(move("n1", "n2", 1), "")})
	l.confirmStamp("n2")
	tomorrow := noon.AddDate(0, 0, 1)
	l.reportCopies("n3", swarm.VolumeCopy{ID: old.ID, Stamp: old.Stamp.Next(tomorrow).Next(tomorrow)})
	if v := l.volumeOn("n2"); !v.Current() || v.Stamp.Epoch != epoch || l.volumeOn("n3").ID != "" {
		t.Errorf("records are %+v and %+v", v, l.volumeOn("n3"))
	}
}

func TestRecordKeepsTheEpochThatAnOlderNodeDrops(t *testing.T) {
	l, _ := withStampedVolume(t)
	epoch := swarm.Epoch("").Next(noon, "b", false)
	l.do(Command{PutCluster: &swarm.Cluster{Epoch: epoch}})
	l.do(Command{MoveVolumes: move("n1", "n2", 1)}, Command{MoveVolumes: ended(move("n1", "n2", 1), "")})
	disk := swarm.VolumeCopy{ID: "shop/data", Stamp: l.volumeOn("n2").Stamp}
	disk.Stamp.Epoch = ""
	l.reportCopies("n2", disk)
	if v := l.volumeOn("n2"); v.Stamp.Epoch != epoch || v.StampState != swarm.StampWritten || v.Fault != "" {
		t.Errorf("record is %+v", v)
	}
}
