package api

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/swarm"
)

type previewBackend = backend.Previews

// idleCluster is a fake cluster with one idle preview.
type idleCluster struct {
	blank
	Previews
	previewBackend
	woken bool
}

func (*idleCluster) Stacks() []swarm.StackRecord {
	return []swarm.StackRecord{{Name: "pr-42-shop", Preview: &swarm.Preview{Name: "pr-42", Idle: time.Unix(1, 0)}}}
}

func (s *idleCluster) WakePreview(context.Context, swarm.StackName, string) (bool, error) {
	s.woken = true
	return false, nil
}

// A mistyped service name must fail immediately instead of waiting for the preview to start.
func TestExecOnUnknownServiceDoesNotWakePreview(t *testing.T) {
	cluster := &idleCluster{}
	s := &Server{Config: Config{
		View: func() View { return cluster }, Changes: func() Changes { return still{} }, Previews: cluster,
	}}
	for target, status := range map[string]int{"pr-42-shop/typo": http.StatusNotFound, "pr-42-shop": http.StatusConflict} {
		cluster.woken = false
		_, err := s.awaitExecTask(t.Context(), target)
		failed, ok := errors.AsType[*Failure](err)
		if !ok || failed.Status != status || cluster.woken != (status == http.StatusConflict) {
			t.Errorf("%s: woken=%t, %v", target, cluster.woken, err)
		}
	}
}
