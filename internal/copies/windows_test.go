package copies_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

func window(id string, from, until int, of swarm.VolumeStamp) continuous.Window {
	return continuous.Window{
		Volume: volume, ID: id, Target: "s3", Stamp: of, Epoch: of.Epoch,
		Bases: []continuous.Base{{End: continuous.Mark{LSN: 1, Time: hour(from)}}}, Uploaded: continuous.Mark{LSN: 2, Time: hour(until)},
	}
}

// withWindows has a dump from 1:00 to 2:00, and windows from 3:00 to 5:00 and from 7:00 to 9:00.
func withWindows() copies.State {
	return copies.State{
		Now: hour(10), Nodes: []swarm.Node{node("w1", swarm.NodeReady)}, Targets: []swarm.BackupTarget{{Name: "s3"}},
		Records: []swarm.KeptVolume{{ID: volume, Node: "w1", Stamp: stamp(1, 0)}},
		Backups: []swarm.Backup{{
			Volume: volume, ID: "dump", Began: hour(1), Ended: hour(2), Stamp: stamp(1, 0), Offsite: swarm.OffsiteCopy{Target: "s3", Uploaded: hour(2)},
		}},
		Windows: []continuous.Window{window("early", 3, 5, stamp(1, 0)), window("late", 7, 9, stamp(1, 0)), {Volume: volume, ID: "no base yet"}},
	}
}

func TestRestoreTakesAWindowOnlyIfTheLiveDataIsLost(t *testing.T) {
	s := withWindows()
	expect := func(want string) {
		t.Helper()
		if got, err := copies.Of(volume, s).ForRestore(s.Now); got.ID != want {
			t.Errorf("got %q, %v; want %q", got.ID, err, want)
		}
	}
	expectIDs(t, copies.Of(volume, s), "live", "late", "early", "dump")
	expect("dump")
	s.Nodes[0].State = swarm.NodeDown
	expect("late")
	s.Windows[1].Damage = "a chunk is missing"
	expect("early")

	s.Backups = nil
	s.Windows[1] = window("started empty", 7, 9, swarm.VolumeStamp{UID: "b", Created: hour(6), Since: hour(6)})
	expect("early")
	s.Records = nil
	expectIDs(t, copies.Of(volume, s).Awaiting(1, s), "started empty", "early")
}

func TestRestoreAfterAnEmptyStartTakesTheWindowOfTheEarlierData(t *testing.T) {
	s := withWindows()
	s.Records[0].Stamp = swarm.VolumeStamp{UID: "b", Generation: 1, Created: hour(6), Since: hour(6)}
	s.Windows[1].Stamp = s.Records[0].Stamp
	if got, err := copies.Of(volume, s).ForRestore(s.Now); got.ID != "early" {
		t.Errorf("got %q, %v; want the window from before the empty start", got.ID, err)
	}
}

func TestCopyForAMoment(t *testing.T) {
	skewed := func(s *copies.State) { s.Windows[0].Skews = []continuous.Skew{{Ahead: -time.Hour}} }
	restoredSite := func(s *copies.State) { // at 8:00, while the former site went on until 9:00
		next := stamp(2, 8)
		next.Epoch = swarm.Epoch("").Next(hour(8), "abcdef", false)
		s.Cluster.Epoch, s.Cluster.RestoredFrom, s.Records[0].Stamp = next.Epoch, hour(7), next
	}
	for _, test := range []struct {
		claim        string
		change       func(*copies.State)
		hour         int
		beforeChange bool
		want         string // an ID, or part of the error
	}{
		{"the window that covers it", nil, 4, false, "early"},
		{"a time needs a window", nil, 6, false, "cover 2027-01-04 03:00:00 UTC to 2027-01-04 05:00:00 UTC, 2027-01-04 07:00:00"},
		{"the error offers a backup", nil, 6, false, "pass its ID: dump"},
		{"a backup will do before a change", nil, 6, true, "dump"},
		{"but not one that was still running", nil, 1, true, "No backup had ended"},
		{"the time of a change is corrected for skew", skewed, 6, true, "early"},
		{"a damaged window may still have the moment", func(s *copies.State) { s.Windows[0].Damage = "x" }, 4, true, "early"},
		{"a later generation wins", func(s *copies.State) { s.Windows[2] = window("next", 4, 4, stamp(2, 4)) }, 4, false, "next"},
		{"another cluster's volume does not", func(s *copies.State) {
			s.Windows[2] = window("other", 4, 9, swarm.VolumeStamp{UID: "b", Since: hour(4)})
		}, 4, false, "early"},
		{"two sites share what precedes their fork", restoredSite, 7, false, "late"},
		{"but not what follows it", restoredSite, 9, false, "another copy of this cluster"},
	} {
		s := withWindows()
		if test.change != nil {
			test.change(&s)
		}
		got, err := copies.Of(volume, s).At(hour(test.hour), test.beforeChange)
		if err == nil && got.ID != test.want || err != nil && (!strings.Contains(test.want, " ") || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: got %q, %v; want %q", test.claim, got.ID, err, test.want)
		}
	}
}
