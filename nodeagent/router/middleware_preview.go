package router

import (
	"net/http"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewPreflight answers a CORS preflight at a preview's login, or returns nil. Browsers send
// preflights without credentials. Forwarding them would let anyone reach the application and wake
// an idle preview.
func (s *basicAuth) previewPreflight(x *exchange) *response {
	method := x.Fields.Get("Access-Control-Request-Method")
	if len(s.CORSHosts) == 0 || x.Method != http.MethodOptions || method == "" {
		return nil
	}
	for _, m := range x.route.middlewares {
		if h, ok := m.(headers); ok && h.cors != nil {
			return h.cors.preflight(x) // as in production
		}
	}
	resp := &response{Head: &http1.Head{Status: http.StatusOK, Reason: "OK"}}
	if !s.allowPreviewOrigin(x, resp) {
		return nil
	}
	resp.Fields.Add("Access-Control-Allow-Methods", method)
	for _, f := range x.Fields {
		if http1.EqualFold(f.Name, "Access-Control-Request-Headers") {
			resp.Fields.Add("Access-Control-Allow-Headers", f.Value)
		}
	}
	return resp
}

// allowPreviewOrigin lets a page of the same preview read resp, and reports whether the request
// came from one. Other sites must not send requests with the login that a browser has cached.
func (s *basicAuth) allowPreviewOrigin(x *exchange, resp *response) bool {
	origin := x.Fields.Get("Origin")
	_, inPreview := s.CORSHosts.ToProduction(origin)
	if inPreview {
		resp.Fields.Add("Access-Control-Allow-Origin", origin)
		resp.Fields.Add("Access-Control-Allow-Credentials", "true")
		addVary(resp, "Origin")
	}
	return inPreview
}

// rewrite applies the redirect's pattern like rewriteURL. Patterns are written for production's host
// names, so a preview translates the URL there and back.
func (s redirect) rewrite(from, normalized string) string {
	var hosts swarm.PreviewHosts
	if s.Hosts != nil {
		hosts = *s.Hosts
	}
	from, _ = hosts.ToProduction(from)
	normalized, _ = hosts.ToProduction(normalized)
	to, _ := rewriteURL(s.pattern, s.To, from, normalized)
	if _, inPreview := hosts.ToProduction(to); !inPreview {
		to, _ = hosts.ToPreview(to)
	}
	return to
}
