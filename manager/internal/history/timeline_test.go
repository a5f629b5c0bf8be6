package history_test

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
)

func TestTimelineReachesIntoTheArchiveAndKnowsFormerNames(t *testing.T) {
	c := newCluster(t)
	c.commit(store.AcceptStack{Name: "shop"})
	c.refuse("shop", 300)
	c.commit(store.AcceptStack{Name: "store", Was: "shop"})
	c.maintain()
	record, _ := c.Store.View().Stack("store")
	reader := history.Reader{State: c.Store.View(), Blobs: c.Blobs}
	entries, names, err := reader.Timeline(t.Context(), status.Snapshot{}, record, time.Time{})
	if err != nil || len(entries) != 302 || entries[0].Change != "c-1" {
		t.Fatalf("%d entries, %v; want all 302, oldest first", len(entries), err)
	}
	created, renamed := entries[0].Began, entries[301].Began
	if len(names) != 2 || names[0].Name != "shop" || !names[0].During.Since.Equal(created) || !names[0].During.Until.Equal(renamed) ||
		names[1].Name != "store" || !names[1].During.Since.Equal(renamed) || !names[1].During.Until.IsZero() {
		t.Errorf("names = %+v, want shop from %v and store from %v", names, created, renamed)
	}
}
