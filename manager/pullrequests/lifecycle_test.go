package pullrequests

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// stacksWhere returns the names of the stacks for which match is true.
func (h *harness) stacksWhere(match func(swarm.StackRecord) bool) (all names) {
	for _, record := range h.Store.View().Stacks() {
		if match(record) {
			all = append(all, record.Name)
		}
	}
	return all
}

func (h *harness) removing() names {
	return h.stacksWhere(func(r swarm.StackRecord) bool { return r.Removing })
}

func (h *harness) idle() names { return h.stacksWhere(swarm.StackRecord.IsIdle) }

func TestEndRemovesOnlyTheNamedPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.commit("feature", files{"wiki/compose.yaml": webV1})
		h.start("pr-1", 0, "blog", "shop")
		h.start("pr-2", 0)
		h.addSource("other", h.commits["main"].Revision)
		_, err := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: "feature", Source: "other", Stacks: names{"wiki"}}, "")
		must(t, err)

		_, err = h.EndPreview(t.Context(), "", "pr-1", "ana")
		wantError(t, err, "409", "infra and other")
		_, err = h.EndPreview(t.Context(), "other", "pr-2", "ana")
		wantError(t, err, "404 ["+control.CodeMissing+"]")
		equal(t, "stacks removed by failed calls", h.removing(), nil)

		removed, err := h.EndPreview(t.Context(), "infra", "pr-1", "ana")
		must(t, err)
		equal(t, "result", removed, names{"pr-1-blog", "pr-1-shop"})
		equal(t, "removed stacks", h.removing(), removed)
		equal(t, "head", h.stack("pr-1-shop").Head, swarm.Rendered{Revision: h.commits["feature"].Revision})
		removed, err = h.EndPreview(t.Context(), "", "pr-1", "ana")
		must(t, err)
		equal(t, "result once the name is unique", removed, names{"pr-1-wiki"})
	})
}

func TestExtendSetsExpiryWithinMaximumTTL(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.start("pr-1", time.Hour, "blog", "shop")
		before := h.stack("pr-1-shop")
		equal(t, "requested TTL", time.Until(before.Preview.Until), time.Hour)
		h.propose(store.Command{SetIdle: &store.SetIdle{Stacks: names{"pr-1-shop"}, Idle: true, Index: before.Version}})
		equal(t, "idle stacks", h.idle(), names{"pr-1-shop"})
		for ttl, want := range map[time.Duration]time.Duration{0: 48 * time.Hour, time.Minute: time.Minute, 48 * time.Hour: 48 * time.Hour} {
			until, err := h.ExtendPreview(t.Context(), "", "pr-1", ttl, "ben")
			must(t, err)
			for _, got := range []time.Time{until, h.stack("pr-1-blog").Preview.Until, h.stack("pr-1-shop").Preview.Until} {
				equal(t, "TTL", time.Until(got), want)
			}
		}
		after := h.stack("pr-1-shop")
		equal(t, "idle stacks", h.idle(), nil)
		equal(t, "stack", []any{after.Accepted, after.Path, after.Warnings, after.Preview.Login}, []any{before.Accepted, "shop", before.Warnings, before.Preview.Login})

		extend := func(name string, ttl time.Duration) error {
			_, err := h.ExtendPreview(t.Context(), "", name, ttl, "ben")
			return err
		}
		wantError(t, extend("pr-2", 0), "404")
		wantError(t, extend("pr-1", 49*time.Hour), "409", "maximum preview TTL")
		h.setHead("infra", h.commit("main", files{"gitswarm.yaml": ""}))
		wantError(t, extend("pr-1", 0), "does not have previews enabled")
		h.propose(store.Command{RemoveSource: new(swarm.SourceID("infra"))})
		wantError(t, extend("pr-1", 0), "has been removed")
		equal(t, "preview after failed calls", h.stack("pr-1-shop").Preview, after.Preview)
	})
}

func TestLeaderRemovesExpiredPreviewAndItsCertificate(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.start("pr-1", time.Minute)
		h.start("pr-2", time.Hour)
		h.finishRollout("pr-1-shop", swarm.PhaseHealthy, "expired", "uploaded")
		h.finishRollout("pr-2-shop", swarm.PhaseHealthy, "live")
		for host, issuer := range (files{"expired": "https://ca", "live": "https://ca", "unrelated": "https://ca", "uploaded": swarm.IssuerOwn}) {
			h.propose(store.Command{PutCertificate: &swarm.HostCertificate{ID: host, Names: []string{host}, Issuer: issuer}})
		}
		certificates := func() (ids []string) {
			for _, certificate := range h.Store.View().Certificates() {
				ids = append(ids, certificate.ID)
			}
			return ids
		}
		h.lead()
		index := h.Store.View().Index()
		advance(time.Minute - time.Second)
		equal(t, "log index before the TTL", h.Store.View().Index(), index)
		advance(time.Second + cleanupInterval)
		equal(t, "removed stacks", h.removing(), names{"pr-1-shop"})
		equal(t, "number of certificates while the stack exists", len(certificates()), 4)

		h.decide("pr-1-shop", swarm.Decision{Gone: true})
		advance(cleanupInterval)
		equal(t, "certificates", certificates(), []string{"live", "unrelated", "uploaded"})
		h.wantLogged("removed preview resources", 2)
		h.wantLogged("WARN", 0)
	})
}

func TestPreviewStopsWhenAllRoutedStacksAreIdleAndWakesTogether(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.commit("feature", files{"db/compose.yaml": webV1})
		h.start("pr-1", 0, "blog", "db", "shop")
		h.finishRollout("pr-1-blog", swarm.PhaseHealthy, "blog")
		h.finishRollout("pr-1-shop", swarm.PhaseHealthy, "shop")
		h.finishRollout("pr-1-db", swarm.PhaseHealthy)
		h.decide("pr-1-db", swarm.Decision{Create: []swarm.Task{{ID: "replica", Service: "pr-1-db/web"}}})
		h.quiet["pr-1-blog"], h.quiet["pr-1-shop"] = time.Hour, 9*time.Minute
		h.lead()
		advance(10 * time.Minute)
		equal(t, "queries before the idle timeout", h.callsOf("Quiet"), nil)
		advance(cleanupInterval)
		equal(t, "queries", h.callsOf("Quiet"), []string{"[pr-1-blog pr-1-shop]"})
		equal(t, "idle stacks after a recent request", h.idle(), nil)
		h.quiet["pr-1-shop"] = 10 * time.Minute
		advance(time.Minute)
		equal(t, "idle stacks", h.idle(), names{"pr-1-blog", "pr-1-shop"})
		h.wantLogged("level=", 0)

		for _, want := range []bool{true, false} {
			woken, err := h.WakePreview(t.Context(), "pr-1-shop", "ana")
			must(t, err)
			equal(t, "woken", woken, want)
			equal(t, "idle stacks after waking", h.idle(), nil)
		}
	})
}

func TestPreviewKeepsRunningUnlessKnownToBeIdle(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(*harness)
		logged  int
	}{
		"a node does not respond": {func(h *harness) { h.fail["Quiet"] = errInjected }, 1},
		"requests are not known":  {func(h *harness) { h.Requests = nil }, 0},
		"a command is running": {func(h *harness) {
			h.decide("pr-1-shop", swarm.Decision{Create: []swarm.Task{{ID: "run", Service: "pr-1-shop/web", Run: &swarm.Run{By: "ana"}}}}, "shop")
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.start("pr-1", 0)
				h.finishRollout("pr-1-shop", swarm.PhaseHealthy, "shop")
				h.quiet["pr-1-shop"] = time.Hour
				tt.prepare(h)
				h.lead()
				advance(11 * time.Minute)
				equal(t, "idle stacks", h.idle(), nil)
				h.wantLogged(errInjected.Error(), tt.logged)
			})
		})
	}
}

func TestStoreFailuresAreReported(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.start("pr-1", 10*time.Minute+time.Second, "blog", "shop")
		h.finishRollout("pr-1-blog", swarm.PhaseHealthy)
		h.finishRollout("pr-1-shop", swarm.PhaseHealthy, "shop")
		h.quiet["pr-1-shop"] = time.Hour
		h.propose(store.Command{SetIdle: &store.SetIdle{Stacks: names{"pr-1-blog"}, Idle: true, Index: h.Store.View().Index()}})
		h.lead()
		advance(10 * time.Minute)
		must(t, h.closeStore())
		advance(cleanupInterval)
		h.wantLogged("failed to remove preview resources", 1)
		h.wantLogged("failed to stop idle preview", 1)

		_, applyErr := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-2", Ref: "feature"}, "")
		_, endErr := h.EndPreview(t.Context(), "", "pr-1", "")
		_, extendErr := h.ExtendPreview(t.Context(), "", "pr-1", 0, "")
		woken, wakeErr := h.WakePreview(t.Context(), "pr-1-blog", "")
		if applyErr == nil || endErr == nil || extendErr == nil || wakeErr == nil || woken {
			t.Errorf("apply: %v; end: %v; extend: %v; wake: %v, %v; want all to fail", applyErr, endErr, extendErr, woken, wakeErr)
		}
	})
}
