package pullrequests

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNewPreviewDoesNotReviveTheStacksOfARemovedOne(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.start("pr-1", time.Hour)
		if _, err := h.EndPreview(t.Context(), "", "pr-1", "ana"); err != nil {
			t.Fatal(err)
		}
		applied := make(chan error)
		apply := func() {
			_, err := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: "feature"}, "ana")
			applied <- err
		}
		go apply()
		if err := <-applied; err == nil || !strings.Contains(err.Error(), "is still being removed") {
			t.Fatalf("while the removal hangs, apply returned %v", err)
		}

		go apply()
		synctest.Wait()
		equal(t, "stacks that are being removed", h.removing(), names{"pr-1-shop"})
		h.decide("pr-1-shop", swarm.Decision{Gone: true})
		if err := <-applied; err != nil || h.stack("pr-1-shop").Removing {
			t.Errorf("after the removal, apply returned %v", err)
		}
	})
}
