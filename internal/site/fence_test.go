package site

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

func testFence(t *testing.T, server *seaweed.Server) {
	old := newManager(t, server.Access("fence"))
	old.save(t)
	var requests atomic.Int32
	forge := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer forge.Close()
	send := func(m *manager, method string) error {
		fence := &Fence{Store: m.Store, Claim: func(ctx context.Context, _ string) error {
			target, err := offsite.Open(old.config)
			must(t, err)
			defer target.Close()
			cluster, _ := m.Store.View().Cluster()
			return target.Claim(ctx, cluster.ID, cluster.Epoch)
		}}
		request, err := http.NewRequestWithContext(t.Context(), method, forge.URL, http.NoBody)
		must(t, err)
		response, err := FencedTransport{Inner: forge.Client().Transport, Check: fence.Check}.RoundTrip(request)
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	must(t, send(old, http.MethodPost))

	previous := old
	for range 2 { // the second restore is of the same state, and perhaps in the same second
		_, restored, err := restoreFrom(t, old.config, Request{})
		must(t, err)
		must(t, send(restored, http.MethodPost))
		before := requests.Load()
		err = send(previous, http.MethodPost)
		if _, ok := errors.AsType[*offsite.SupersededError](err); !ok || requests.Load() != before {
			t.Errorf("the superseded cluster wrote to the forge: %v", err)
		}
		must(t, send(previous, http.MethodGet))
		previous = restored
	}
}
