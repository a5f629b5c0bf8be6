package store

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyANewCommitEndsAMigrationHold(t *testing.T) {
	for next, stays := range map[swarm.Revision]bool{"running": true, "newest at the restore": true, "pushed since": false} {
		marks := map[string]swarm.RestoreMark{"web": {SkipPreStart: true, Hold: swarm.MigrationHold{Revision: "newest at the restore", Restore: "1"}}}
		record := swarm.StackRecord{Accepted: swarm.Rendered{Revision: "running"}, Restored: marks}
		if releaseMigrations(&record, next); record.Restored["web"].Held() != stays || !marks["web"].Held() {
			t.Errorf("%s: got %+v, and the stored record has %+v", next, record.Restored, marks)
		}
	}
}
