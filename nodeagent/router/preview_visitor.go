package router

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// passwordHeader carries the preview's password for clients that need Authorization for the application.
	passwordHeader = "Gitswarm-Preview-Password"

	sessionCookie = "gitswarm-preview"
	domainsCookie = "gitswarm-preview-domains" // the browser has passed its session on to the other domains

	// hostPrefix makes browsers accept a cookie only from its own host, and only over TLS.
	hostPrefix = "__Host-"
	// uiCookiePrefix begins the cookies of the web UI. Browsers send them to every port of its host.
	uiCookiePrefix = hostPrefix + "gitswarm"
)

// previewSite is a host of a preview that has a login.
type previewSite struct {
	*swarm.AssignedPreview
	PreviewSecrets
	route *route // one of the host's routes, with TLS if there is one
}

// previewVisitor is what the credentials of a request to a previewSite prove.
type previewVisitor struct {
	previewSite
	snap *snapshot

	hasHeader   bool              // passwordHeader is correct
	hasPassword bool              // so is Authorization, which a browser may have added by itself
	session     previewauth.Login // zero without a valid session
	domains     []string          // values of domainsCookie
}

// screenPreviewRequest removes the credentials from a request that may be for a preview, and serves the
// login's own paths. It then matches the route again, because a pull request chooses the rules, and one that
// tests a header would reveal a credential bit by bit.
func (s *snapshot) screenPreviewRequest(x *exchange) *response {
	site, protected := s.previewSite(x.hostName)
	if x.matchPath == previewauth.LoginPath && (protected || x.route == nil || x.preview != nil) {
		x.Target = x.path // keeps the token out of the access log
	}
	if !protected && x.route != nil && x.preview == nil && x.route.login == nil {
		return nil
	}
	cookies, header := takeLoginCookies(x), x.Fields.Get(passwordHeader)
	x.Fields.Remove(passwordHeader)
	if protected {
		x.visitor = s.identify(x, site, cookies, header)
		if resp := x.visitor.serveLogin(x); resp != nil {
			x.route = site.route
			return resp
		}
	}
	s.findRoute(x)
	return nil
}

// identify verifies the credentials of a request, and removes the password from Authorization.
func (s *snapshot) identify(x *exchange, site previewSite, cookies map[string][]string, header string) *previewVisitor {
	login := site.route.login
	v := &previewVisitor{previewSite: site, snap: s, domains: cookies[x.cookieName(domainsCookie)]}
	v.hasHeader = header != "" && login.cache.verify(login.anyHash(), header)
	x.Fields = slices.DeleteFunc(x.Fields, func(f http1.Field) bool {
		if !http1.EqualFold(f.Name, "Authorization") {
			return false
		}
		_, correct := login.authenticate(f.Value)
		v.hasPassword = v.hasPassword || correct
		return correct
	})
	for _, value := range cookies[x.cookieName(sessionCookie)] { // a partitioned cookie has the same name
		login, ok := site.Key.VerifySession(value, x.hostName, time.Now())
		if ok && login.Admitted(site.Access.Users) && login.Until.After(v.session.Until) {
			v.session = login
		}
	}
	return v
}

// takeLoginCookies removes gitswarm's cookies from a request, and returns their values by name.
func takeLoginCookies(x *exchange) map[string][]string {
	taken, kept := map[string][]string{}, x.Fields[:0]
	for _, f := range x.Fields {
		if http1.EqualFold(f.Name, "Cookie") && strings.Contains(f.Value, "gitswarm") {
			pairs := slices.DeleteFunc(strings.Split(f.Value, ";"), func(pair string) bool {
				if !isLoginCookie(pair) {
					return false
				}
				name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
				taken[name] = append(taken[name], value)
				return true
			})
			if f.Value = strings.TrimSpace(strings.Join(pairs, ";")); f.Value == "" {
				continue
			}
		}
		kept = append(kept, f)
	}
	x.Fields = kept
	return taken
}

// isLoginCookie reports whether a NAME=VALUE pair is one of gitswarm's cookies. Browsers return a cookie
// without a name as its value alone, so that can pose as one too.
func isLoginCookie(pair string) bool {
	pair = strings.TrimLeft(pair, " \t=")
	return strings.HasPrefix(pair, sessionCookie) || strings.HasPrefix(pair, uiCookiePrefix)
}

func (x *exchange) cookieName(name string) string {
	if x.secure {
		return hostPrefix + name
	}
	return name
}

// previewSite returns the preview with a login that serves host.
func (s *snapshot) previewSite(host string) (site previewSite, found bool) {
	candidates := s.index.hosts[host]
	if _, parent, _ := strings.Cut(host, "."); len(candidates) == 0 {
		candidates = s.index.suffixes["."+parent]
	}
	for _, c := range candidates {
		if preview := s.loginOf(c.route); preview != nil && (!found || c.TLS) {
			site, found = previewSite{preview, s.PreviewSecrets[c.Stack], c.route}, true
		}
	}
	return site, found
}

// loginOf returns the preview whose login protects r, or nil.
func (s *snapshot) loginOf(r *route) *swarm.AssignedPreview {
	if preview := s.previews[r.Stack]; r.login != nil && preview != nil && r.login.Realm == previewauth.RealmPrefix+preview.Name {
		return preview
	}
	return nil
}

func (v *previewVisitor) isOwn(other *swarm.AssignedPreview) bool {
	return other != nil && other.Source == v.Source && other.Name == v.Name
}

// hasHost reports whether the visitor's preview serves host with the scheme of x.
func (v *previewVisitor) hasHost(x *exchange, host string) bool {
	site, _ := v.snap.previewSite(host)
	return isDNSName(host) && v.isOwn(site.AssignedPreview) && (site.route.TLS || !x.secure)
}

// isDNSName keeps what a wildcard matches from ending the host in a URL.
func isDNSName(host string) bool {
	return strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789-_.") == ""
}

// hasPage reports whether an Origin or Referer is that of a page of the visitor's preview.
func (v *previewVisitor) hasPage(x *exchange, address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http" && !x.secure) && v.hasHost(x, normalizeHost(u.Host))
}

// otherHosts returns the preview's other hosts that serve the scheme of x, sorted. A wildcard begins with a dot.
func (v *previewVisitor) otherHosts(x *exchange) (hosts []string) {
	for _, r := range v.snap.routes {
		if r.TLS == x.secure && v.isOwn(v.snap.loginOf(r)) {
			hosts = append(hosts, r.hosts.names...)
		}
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return host == x.hostName })
}

// isOwnContainer reports whether c comes from one of the preview's containers on this node.
func (v *previewVisitor) isOwnContainer(c *clientConn) bool {
	return c.containerSubnet.IsValid() && slices.Contains(v.Containers, c.address.Addr())
}

// PreviewSecrets is what only the node can tell the router about a preview's login.
type PreviewSecrets struct {
	Key        previewauth.Key `cbor:"1,keyasint,omitempty"` // while it is missing, only the password admits visitors
	Containers []netip.Addr    `cbor:"2,keyasint,omitempty"` // of the preview, on this node; they need no login
}
