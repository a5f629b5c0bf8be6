package runtime

import (
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/containers"

	"github.com/gitswarm/gitswarm/nodeagent/internal/logstore"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestALogKeepsItsOriginWhenItsContainerIsAdopted(t *testing.T) {
	created := time.Unix(1700000000, 5).UTC()
	c := Container{ID: "shop/web.2.a", Service: "shop/web", Slot: 2, Revision: "main@sha1:abc", LogOwner: swarm.LogOwner{Key: "shop@7", Source: "apps"}}
	b := &blueprint{Container: c, logOrigin: newLogOrigin(c, created)}
	record := containers.Container{Labels: b.labels(), CreatedAt: created.Add(time.Second)}
	want := logstore.Origin{Task: c.ID, Created: created, Service: c.Service, Slot: 2, Revision: c.Revision, Owner: c.LogOwner}
	if got := logOriginOf(record); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	delete(record.Labels, logLabel)
	want = logstore.Origin{Task: c.ID, Created: record.CreatedAt, Service: c.Service, Slot: 2, Owner: swarm.LogOwner{Key: "shop"}, Capped: true}
	if got := logOriginOf(record); got != want {
		t.Errorf("of an earlier release, got %+v, want %+v", got, want)
	}
}
