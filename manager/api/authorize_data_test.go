package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestBoundCallerSeesOnlyItsOwnBackupsAndRestores(t *testing.T) {
	content := &swarm.Stack{Services: []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data"}}}}
	rendered := swarm.Rendered{Content: "sha256:db"}
	snap := lookup{Snapshot{
		Stacks:        []swarm.StackRecord{{Name: "other", Source: "b", Accepted: rendered}, {Name: "shop", Source: "a", Accepted: rendered}},
		Content:       func(swarm.Digest) (*swarm.Stack, bool) { return content, true },
		Restores:      []swarm.Restore{{Volume: "shop/data", Service: "shop/db", Phase: swarm.RestoreLoading, Staging: swarm.Staging{Source: "other/data"}}},
		BackupTargets: []swarm.BackupTarget{{Name: "vault"}},
		StateBackups:  []swarm.StateBackup{{Target: "vault", Problem: "denied"}},
	}}
	for _, source := range []swarm.SourceID{"a", ""} {
		page, _ := json.Marshal(status.New(restrictTo(access.Caller{Source: source}, snap).Snapshot))
		for text, want := range map[string]bool{"shop/data": true, "other/data": source == "", "vault": source == ""} {
			if strings.Contains(string(page), text) != want {
				t.Errorf("bound to %q: %s is shown: %t, want %t", source, text, !want, want)
			}
		}
	}
}
