package recovery

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestALostBackupIsSkippedAndReported(t *testing.T) {
	in := lostSite()
	v := &in.Volumes[0]
	v.Backups[1].Failure, v.Backups[1].Problem = swarm.BackupCorrupt, "corrupt"
	v.Restores = attempts(maxFailures, swarm.RestoreFailed, swarm.RestoreBackupLost)
	if start := Decide(in).Start; len(start) != 1 || start[0].ID != "1" {
		t.Fatalf("started %+v, want backup 1", start)
	}
	v.Restores = attempts(1, swarm.RestoreDone, "")
	v.Restores[0].Backup = "1"
	if got := Decide(in).Volumes[0]; got.State != Restored || !strings.Contains(got.Detail, "backup 2, which is corrupt") {
		t.Errorf("got %+v", got)
	}
}
