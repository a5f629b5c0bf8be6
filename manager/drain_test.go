package manager

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMustStopListsTaskKeptAfterToleratedFailure(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	record := s.healthy("shop")
	failed := s.config.Store.View().Tasks("shop")[0]
	s.stop() // stop the leader's loops

	old := failed
	old.ID, old.Spec, old.Created = "shop/web.1.old", "sha256:old", failed.Created.Add(-time.Hour)
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: failed.ID, Status: swarm.TaskStatus{State: swarm.TaskFailed}}}}})
	s.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Create: []swarm.Task{old}}}})
	want := []string{"shop/web.1: it will not be restarted because the newer revision of this replica failed"}
	if stops := s.manager.MustStop(t.Context(), old.Node); !slices.Equal(stops, want) {
		t.Errorf("MustStop = %q, want %q", stops, want)
	}
}
