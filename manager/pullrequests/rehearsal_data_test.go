package pullrequests

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMissingGrantDoesNotSkipTheRehearsalOfAPreviewThatIsOlderThanTheSetting(t *testing.T) {
	content := &swarm.Stack{Services: []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data"}}}}
	r := rehearsal{releases: []release{{record: swarm.StackRecord{Name: "shop"}, content: content}}}
	if !r.expectsData(nil, nil) {
		t.Error("the rehearsal is skipped, although a new preview may fail")
	}
	r.preview.Data.Volumes = []previewenv.Volume{{ID: "pr-1-shop/data", State: previewenv.Empty}}
	if r.expectsData(nil, nil) {
		t.Error("a preview that was allowed to start empty is rehearsed")
	}
}

func TestNewGrantForBackupsWithoutAPolicyStartsARehearsal(t *testing.T) {
	db := swarm.Service{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}}}
	r := rehearsal{releases: []release{{record: swarm.StackRecord{Name: "shop"}, content: &swarm.Stack{Services: []swarm.Service{db}}}}}
	r.preview.Data.Volumes = []previewenv.Volume{{ID: "pr-1-shop/data", State: previewenv.Empty}}
	grants := []swarm.Grant{{Stack: "shop", Rule: seeding.UnmaskedData, Value: seeding.Previews}}
	for backedUp, want := range map[swarm.VolumeID]bool{"shop/data": true, "blog/data": false} {
		if got := r.expectsData(grants, func(id swarm.VolumeID) bool { return id == backedUp }); got != want {
			t.Errorf("with backups of %s, expectsData = %v", backedUp, got)
		}
	}
}
