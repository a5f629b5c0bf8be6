package pullrequests

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// startServed starts a preview whose stack shop is served at NAME.shop.org and its subdomains.
func (h *harness) startServed(name string) {
	h.t.Helper()
	hosts := []string{name + ".shop.org", "*." + name + ".shop.org"}
	routes := []swarm.Route{{Name: "web", TLS: true, Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: hosts}}}
	data, err := codec.Encode(swarm.Stack{Services: []swarm.Service{{Name: "web", Routes: routes}}})
	must(h.t, err)
	content, err := h.Blobs.PutSecret(h.t.Context(), data)
	must(h.t, err)
	h.onRender = func(accept *store.AcceptStack) { accept.Head.Content = content }
	stack := h.start(name, 0, "shop").Stacks[0]
	h.propose(store.Command{Decide: &store.Decide{
		Decision:  swarm.Decision{Stack: stack, Version: h.stack(stack).Version},
		Endpoints: []swarm.Endpoint{{Service: swarm.NewServiceID(stack, "web"), Routes: routes}},
	}})
}

// admits reports whether a reverse proxy would now accept a link or ticket for the preview.
func (h *harness) admits(name, link string) bool {
	h.t.Helper()
	preview, _ := h.Store.View().PreviewEnvironment("infra", name)
	password, err := h.Blobs.Get(h.t.Context(), preview.Login)
	must(h.t, err)
	u, err := url.Parse(link)
	must(h.t, err)
	_, ok := previewauth.NewKey(password, preview.Access.Salt).Redeem(u.Query().Get("token"), u.Hostname(), time.Now())
	return ok
}

func (h *harness) shareLink(name string) string {
	h.t.Helper()
	link, _, err := h.ShareLink(h.t.Context(), "infra", name)
	must(h.t, err)
	return link
}

func TestLinkEndsWithItsTTLARevocationOrItsPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startServed("pr-1")
		h.startServed("pr-2")
		first := h.shareLink("pr-1")
		brief, err := h.SharePreview(t.Context(), "", "pr-1", time.Minute)
		must(t, err)
		equal(t, "a new link admits", h.admits("pr-1", brief.Links[0]), true)
		equal(t, "it admits to another preview", h.admits("pr-2", brief.Links[0]), false)
		advance(time.Minute + time.Second)
		equal(t, "it admits after its TTL", h.admits("pr-1", brief.Links[0]), false)
		equal(t, "the comment's link a minute later", h.shareLink("pr-1"), first)

		h.startServed("pr-1")
		equal(t, "a link admits after a deployment", h.admits("pr-1", first), true)
		must(t, h.RevokeLinks(t.Context(), "infra", "pr-1", "ana"))
		second := h.shareLink("pr-1")
		h.startServed("pr-1")
		equal(t, "a revoked link admits", h.admits("pr-1", first), false)
		equal(t, "its successor admits", h.admits("pr-1", second), true)

		_, err = h.EndPreview(t.Context(), "infra", "pr-1", "ana")
		must(t, err)
		h.decide("pr-1-shop", swarm.Decision{Gone: true})
		h.startServed("pr-1")
		equal(t, "links admit to a later preview of the same name", h.admits("pr-1", first) || h.admits("pr-1", second), false)
	})
}

func TestCommentHasNoLinkIfThePlainURLIsTheWayIn(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startServed("pr-1")
		h.setHead("infra", h.commit("main", files{"gitswarm.yaml": "previews: {host: \"{name}.{host}\", open: true}\n"}))
		h.startServed("pr-2")
		equal(t, "link of an open preview", h.shareLink("pr-2"), "")
		_, err := h.SharePreview(t.Context(), "", "pr-2", 0)
		wantError(t, err, "409", "has no login")

		cluster := swarm.Cluster{ID: "c", Settings: swarm.ClusterSettings{Login: swarm.LoginSettings{Issuer: "https://id.org"}}}
		h.propose(store.Command{PutCluster: &cluster})
		equal(t, "a link admits if the web UI has no domain", h.admits("pr-1", h.shareLink("pr-1")), true)
		cluster, _ = h.Store.View().Cluster()
		cluster.Settings.API.Domain = "ui.org"
		h.propose(store.Command{PutCluster: &cluster})
		equal(t, "link with single sign-on", h.shareLink("pr-1"), "")
	})
}

func TestTicketIsIssuedOnlyForAURLOfThePreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startServed("pr-1")
		h.startServed("pr-2")
		for _, page := range []string{"https://pr-1.shop.org/a?b", "https://ana.pr-1.shop.org:8443", "http://pr-1.shop.org"} {
			login, err := h.OpenPreview(t.Context(), "infra", "pr-1", page, previewauth.Login{Until: time.Now().Add(previewauth.SessionTTL)})
			must(t, err)
			equal(t, "the ticket for "+page+" admits", h.admits("pr-1", login), true)
			equal(t, "it is sent with TLS", strings.HasPrefix(login, "https://"), true)
			advance(5 * time.Minute)
			equal(t, "it admits later", h.admits("pr-1", login), false)
		}
		for _, page := range []string{
			"https://pr-2.shop.org/", "https://shop.org/", "//pr-1.shop.org/", "https://pr-1.shop.org.example.net/",
			"https://pr-1.shop.org@example.net/", `https://example.net\.pr-1.shop.org/`, "javascript://pr-1.shop.org/%0Aalert(1)", "",
		} {
			_, err := h.OpenPreview(t.Context(), "infra", "pr-1", page, previewauth.Login{Until: time.Now().Add(previewauth.SessionTTL)})
			wantError(t, err, "does not serve this URL")
		}
	})
}
