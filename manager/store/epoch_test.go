package store

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyARestoreSupersedesARestoredCopy(t *testing.T) {
	for name, test := range map[string]struct {
		how        startMode
		noticed    bool // the old site ran again, and found the copy's epoch
		supersedes bool
	}{
		"forced":                  {fromOwnStore, false, false},
		"forced after it noticed": {fromOwnStore, true, false},
		"restored":                {fromBackup, false, true},
		"restored after noticing": {fromBackup, true, true},
	} {
		l := newLog(t)
		var old swarm.Cluster
		l.do(Command{PutCluster: &old})
		lost := l.view().Now()
		rival := old.Epoch.Next(lost.Add(time.Hour), "copy", false)
		if test.noticed {
			old, _ = l.view().Cluster()
			rival = old.Epoch.Next(lost.Add(-time.Hour), "copy", false)
			old.SupersededBy = rival
			l.do(Command{PutCluster: &old})
		}
		got, _ := afresh(l.db, "n1", lost.Add(2*time.Hour), test.how).Cluster()
		if supersedes := got.Epoch > rival; supersedes != test.supersedes {
			t.Errorf("%s: epoch %q against the copy's %q", name, got.Epoch, rival)
		}
		if stays := test.noticed && !test.supersedes; stays != (got.SupersededBy != "") || !stays && got.Epoch <= old.Epoch {
			t.Errorf("%s: epoch %q, superseded by %q", name, got.Epoch, got.SupersededBy)
		}
	}
}

func TestARecoveredClusterHasToListItsBackupTargetsAgain(t *testing.T) {
	l := newLog(t)
	l.do(Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3"}})
	if target, _ := afresh(l.db, "n1", l.view().Now(), fromBackup).BackupTarget("s3"); !target.Unlisted {
		t.Errorf("got %+v, want it unlisted", target)
	}
}
