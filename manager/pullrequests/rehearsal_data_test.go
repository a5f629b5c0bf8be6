package pullrequests

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMissingGrantDoesNotSkipTheRehearsalOfAPreviewThatIsOlderThanTheSetting(t *testing.T) {
	content := &swarm.Stack{Services: []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data"}}}}
	r := rehearsal{releases: []release{{record: swarm.StackRecord{Name: "shop"}, content: content}}}
	if !r.expectsData(nil) {
		t.Error("the rehearsal is skipped, although a new preview may fail")
	}
	r.preview.Data.Volumes = []previewenv.Volume{{ID: "pr-1-shop/data", State: previewenv.Empty}}
	if r.expectsData(nil) {
		t.Error("a preview that was allowed to start empty is rehearsed")
	}
}
