package router

import (
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewLogin is the middleware that admits visitors to a preview. A route stores it as basic auth, so a
// router of an older build, or one that has not been told about the preview, asks for the password.
type previewLogin struct{ *basicAuth }

func isPreviewLogin(cfg *swarm.AuthStep) bool {
	return len(cfg.CORSHosts) > 0 || cfg.Remove && strings.HasPrefix(cfg.Realm, previewauth.RealmPrefix)
}

func (s *previewLogin) onRequest(x *exchange) *response {
	resp := s.admit(x)
	if resp == nil {
		return nil
	}
	if preflight := s.preflight(x); preflight != nil {
		return preflight
	}
	s.allowOwnPage(x, resp) // it then sees the 401 instead of a CORS error
	return resp
}

// admit returns the response to a request that must not reach the application.
func (s *previewLogin) admit(x *exchange) *response {
	v := x.visitor
	switch {
	case v == nil || !slices.Equal(v.route.login.Users, s.Users): // a new password reaches the stacks one by one
		return s.basicAuth.onRequest(x)
	case v.hasHeader, v.isOwnContainer(x.conn):
		return nil
	case !v.hasPassword && v.session.Until.IsZero():
		return v.askForLogin(x)
	case s.isForged(x):
		return loginPage(x, http.StatusForbidden, loginText{Title: "Another site sent this request", Text: "Only the preview's own pages can use your login."})
	case !v.hasPassword && x.isNavigation():
		return v.extendToOtherDomains(x)
	}
	return nil
}

// isForged reports whether a page outside the preview made the browser send the request (CSRF). SameSite
// cookies are not enough, because other previews are usually on the same site. Following a link is allowed.
func (s *previewLogin) isForged(x *exchange) bool {
	site, origin := x.Fields.Get("Sec-Fetch-Site"), x.Fields.Get("Origin")
	switch {
	case site == "same-origin", site == "none", x.isNavigation():
		return false
	case origin != "":
		cors := corsPolicyOf(x.route)
		return !x.visitor.hasPage(x, origin) && (!x.visitor.hasPassword || cors == nil || cors.allowedOrigin(origin) != origin)
	}
	return site != "" && !x.visitor.hasPage(x, x.Fields.Get("Referer"))
}

// isNavigation reports whether a browser is opening the URL in a tab. The destination is "empty" if a service
// worker has passed the request on. Over plain HTTP, browsers send no Sec-Fetch headers.
func (x *exchange) isNavigation() bool {
	switch dest := x.Fields.Get("Sec-Fetch-Dest"); {
	case x.Method != http.MethodGet:
		return false
	case dest == "":
		return x.Fields.Has("Upgrade-Insecure-Requests")
	default:
		return dest == "document" || dest == "empty" && x.Fields.Get("Sec-Fetch-Mode") == "navigate"
	}
}

func (s *previewLogin) onResponse(x *exchange, resp *response) {
	resp.Fields = slices.DeleteFunc(resp.Fields, func(f http1.Field) bool {
		return http1.EqualFold(f.Name, "Set-Cookie") && isLoginCookie(f.Value)
	})
	resp.Fields.Remove("NEL") // Network Error Logging would have the browser report the URLs of later logins
	forbidSharedCaching(resp)
	if x.visitor != nil && !x.visitor.hasPassword {
		s.allowCredentials(x, resp)
	}
}

// forbidSharedCaching keeps a CDN from serving resp to visitors without a login. Shared caches know only
// Authorization as a login, and "public" overrides even that (RFC 9111, section 3.5). Headers such as
// CDN-Cache-Control take precedence over Cache-Control (RFC 9213, section 2.2).
func forbidSharedCaching(resp *response) {
	resp.Fields = slices.DeleteFunc(resp.Fields, func(f http1.Field) bool {
		name := strings.ToLower(f.Name)
		return strings.HasSuffix(name, "-cache-control") || name == "surrogate-control"
	})
	if !http1.HasToken(resp.Fields.Get("Cache-Control"), "no-store") {
		resp.Fields.Add("Cache-Control", "private")
	}
}

// preflight answers a CORS preflight, or returns nil. Browsers send preflights without credentials.
// Forwarding them would let anyone reach the application and wake an idle preview.
func (s *previewLogin) preflight(x *exchange) *response {
	method, names := x.Fields.Get("Access-Control-Request-Method"), x.Fields.Get("Access-Control-Request-Headers")
	if x.Method != http.MethodOptions || method == "" {
		return nil
	}
	if cors := corsPolicyOf(x.route); cors != nil { // as in production
		resp := cors.preflight(x)
		if http1.HasToken(names, passwordHeader) {
			resp.Fields.Add("Access-Control-Allow-Headers", passwordHeader)
		}
		s.allowCredentials(x, resp)
		return resp
	}
	resp := &response{Head: &http1.Head{Status: http.StatusOK, Reason: "OK"}}
	if !s.allowOwnPage(x, resp) {
		return nil
	}
	resp.Fields.Add("Access-Control-Allow-Methods", method)
	if names != "" {
		resp.Fields.Add("Access-Control-Allow-Headers", names)
	}
	return resp
}

func corsPolicyOf(r *route) *corsPolicy {
	for _, m := range r.middlewares {
		if h, ok := m.(headers); ok && h.cors != nil {
			return h.cors
		}
	}
	return nil
}

// allowOwnPage lets a page of the same preview read resp, and reports whether the request came from one.
func (s *previewLogin) allowOwnPage(x *exchange, resp *response) bool {
	origin := x.Fields.Get("Origin")
	_, own := s.CORSHosts.ToProduction(origin)
	if x.visitor != nil {
		own = x.visitor.hasPage(x, origin)
	}
	if own {
		resp.Fields.Set("Access-Control-Allow-Origin", origin)
		resp.Fields.Set("Access-Control-Allow-Credentials", "true")
		addVary(resp, "Origin")
	}
	return own
}

// allowCredentials keeps a response readable for a page of the same preview that the application allows.
// The request has had to include the session cookie, and browsers then take "*" literally
// (fetch.spec.whatwg.org, section 3.3.5).
func (s *previewLogin) allowCredentials(x *exchange, resp *response) {
	allowed := resp.Fields.Get("Access-Control-Allow-Origin")
	if allowed != "*" && allowed != x.Fields.Get("Origin") || !s.allowOwnPage(x, resp) {
		return
	}
	var exposed []string
	for _, f := range resp.Fields {
		exposed = append(exposed, f.Name)
	}
	for name, all := range map[string]string{
		"Access-Control-Allow-Methods":  x.Fields.Get("Access-Control-Request-Method"),
		"Access-Control-Allow-Headers":  x.Fields.Get("Access-Control-Request-Headers"),
		"Access-Control-Expose-Headers": strings.Join(exposed, ","),
	} {
		if http1.HasToken(resp.Fields.Get(name), "*") {
			resp.Fields.Set(name, all)
		}
	}
}
