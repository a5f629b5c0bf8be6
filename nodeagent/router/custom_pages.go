package router

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

const defaultMaintenanceRetry = 5 * time.Minute

// inMaintenance reports whether maintenance mode keeps the request from the replicas. It exempts
// ACME challenges, because a service may be requesting its own certificate.
func (x *exchange) inMaintenance() bool {
	if !x.route.Maintenance.Enabled || x.route.maintenanceAllowed.admits(x.conn, x.client) {
		return false
	}
	token, challenge := strings.CutPrefix(x.path, acmeChallengePath)
	return !challenge || x.Method != http.MethodGet || !isPlainPath("/"+token)
}

func (x *exchange) maintenanceResponse() *response {
	resp := textResponse(http.StatusServiceUnavailable, "This service is down for maintenance.")
	retry := cmp.Or(x.route.Maintenance.RetryAfter, defaultMaintenanceRetry)
	resp.Fields.Add("Retry-After", strconv.Itoa(int(max(1, retry/time.Second))))
	return resp
}

// withCustomPage applies the route's maintenance or error page to resp. If it replaces resp, it
// finishes the original. It also reports a preview's status as replaced, so that it is not cached either.
func (s *snapshot) withCustomPage(x *exchange, resp *response) (_ *response, replaced bool) {
	if resp.Status < 400 || x.route == nil {
		return resp, false
	}
	page := x.route.ErrorPage.Page
	listed := func(r swarm.StatusRange) bool { return r.From <= resp.Status && resp.Status <= r.To }
	switch {
	case resp.source != nil:
		if !slices.ContainsFunc(x.route.ErrorPage.Upstream, listed) {
			return resp, false
		}
	case resp.Status < 500:
		return resp, false
	case x.inMaintenance(): // whatever the error, since the forward auth service may be stopped too
		resp, page, replaced = x.maintenanceResponse(), cmp.Or(x.route.Maintenance.Page, page), true
	case resp.isStatus: // unlike the route's page, it reloads itself
		return resp, true
	}
	at, found := slices.BinarySearchFunc(s.pages, Page{Digest: page}, byPage)
	if !found || !x.acceptsHTML() {
		return resp, replaced
	}
	custom := htmlResponse(resp.Head, s.pages[at].HTML)
	resp.finish(true) // false would abort the upload, which closes the client connection
	return custom, true
}

// htmlResponse returns a response with the status of h, its headers except those about the original
// body, and a new body.
func htmlResponse(h *http1.Head, html []byte) *response {
	head := &http1.Head{Status: h.Status, Reason: h.Reason, Length: int64(len(html)), Fields: slices.Clone(h.Fields)}
	head.Fields.RemoveIf(describesBody)
	contentType := "text/html"
	if utf8.Valid(html) { // otherwise the page's byte order mark or meta tag decides
		contentType += "; charset=utf-8"
	}
	head.Fields.Add("Content-Type", contentType)
	if head.Status == http.StatusServiceUnavailable && !head.Fields.Has("Retry-After") {
		head.Fields.Add("Retry-After", "5")
	}
	return &response{Head: head, body: bytes.NewReader(html)}
}

// describesBody reports whether a header describes a response's body or how to cache it.
func describesBody(name string) bool {
	switch name = strings.ToLower(name); name {
	case "etag", "last-modified", "expires", "accept-ranges", "digest", "repr-digest", "trailer", "surrogate-control":
		return true
	}
	return strings.HasPrefix(name, "content-") || strings.HasSuffix(name, "cache-control")
}

// acceptsHTML reports whether the client asks for HTML by name, as browsers do when they navigate.
// API clients send */* or other types, and gRPC clients send no Accept header.
func (x *exchange) acceptsHTML() bool {
	return x.hasHeader("Accept", func(list string) bool {
		for item := range strings.SplitSeq(strings.ToLower(list), ",") {
			if mediaType, params, _ := strings.Cut(item, ";"); strings.TrimSpace(mediaType) == "text/html" {
				_, weight, weighted := strings.Cut(params, "q=")
				return !weighted || strings.Trim(weight, "0. ") != ""
			}
		}
		return false
	})
}
