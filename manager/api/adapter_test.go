package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// releasedOnly has the methods of the released interfaces and no others.
type releasedOnly struct {
	Nodes
	Volumes
	calls []string
}

func (r *releasedOnly) SetAvailability(_ context.Context, _ swarm.NodeID, to swarm.Availability, _ string) error {
	r.calls = append(r.calls, string(to))
	return nil
}

func (r *releasedOnly) RemoveVolume(context.Context, swarm.VolumeID, swarm.NodeID, string) error {
	r.calls = append(r.calls, "remove")
	return nil
}

func TestMinimalImplementationsFallBackToReleasedMethods(t *testing.T) {
	released := &releasedOnly{}
	s := New(Config{Nodes: released, Volumes: released})
	err := errors.Join(s.nodes().DrainKeepingVolumes(t.Context(), "n1", "ana"), s.volumes().PurgeVolume(t.Context(), "shop/data", "n1", "ana"))
	if want := []string{string(swarm.NodeDrained), "remove"}; err != nil || !slices.Equal(released.calls, want) {
		t.Errorf("got calls %q, %v; want %q", released.calls, err, want)
	}
	_, err = s.backups().BeginRestore(t.Context(), control.RestoreRequest{Volume: "shop/data"}, "ana")
	if got := failure.Of(err, http.StatusConflict).Status; got != http.StatusNotImplemented {
		t.Errorf("a restore without Backups has status %d", got)
	}
}
