package gitsync

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
)

// guardedTransport goes to a source's host, and to other hosts that its server or its commits name
// unless their address is forbidden.
type guardedTransport struct {
	host      string // of the source; empty guards every host
	forbidden func(netip.Addr) bool
	own       *retryafter.Transport
	others    *http.Transport
}

func newGuardedTransport(host string, forbidden func(netip.Addr) bool) *guardedTransport {
	others := newTransport()
	t := &guardedTransport{host: host, forbidden: forbidden, own: &retryafter.Transport{Inner: newTransport()}, others: others}
	others.Proxy = nil
	others.DialContext = (&net.Dialer{Timeout: dialTimeout, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if ip := to.Addr().Unmap(); err == nil && t.forbidden(ip) {
			return forbiddenAddress{ip}
		}
		return err
	}}).DialContext
	return t
}

// RoundTrip leaves it to a proxy, where there is one, to reach what it may.
func (t *guardedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	proxy, err := http.ProxyFromEnvironment(request)
	if request.URL.Hostname() == t.host || proxy != nil || err != nil {
		return t.own.RoundTrip(request)
	}
	return t.others.RoundTrip(request)
}

// CloseIdleConnections is called by the http.Client method of that name.
func (t *guardedTransport) CloseIdleConnections() {
	t.own.CloseIdleConnections()
	t.others.CloseIdleConnections()
}

// forbiddenAddress is the error for an address such as that of a cloud's metadata service.
type forbiddenAddress struct{ ip netip.Addr }

func (f forbiddenAddress) Error() string {
	return fmt.Sprintf("the URL resolves to %s, which is a local address", f.ip)
}

// checkLargeRedirect lets a server send us to where content lies. What proves
// who we are stays behind.
func checkLargeRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	same := sameServer(next.URL, first.URL)
	switch {
	case len(via) > maxRedirect, next.Method != first.Method, first.Method != http.MethodGet && !same:
		return fmt.Errorf("the Git LFS server redirects to %s: %w", next.URL.Host, errRedirect)
	case first.URL.Scheme == schemeHTTPS && next.URL.Scheme != schemeHTTPS:
		return fmt.Errorf("the Git LFS server redirects to %s without TLS: %w", next.URL.Host, errRedirect)
	case !same:
		next.Header = http.Header{"User-Agent": first.Header["User-Agent"]}
	}
	return nil
}

// sameServer reports whether two addresses lead to one server.
func sameServer(a, b *url.URL) bool {
	port := func(u *url.URL) string {
		return cmp.Or(u.Port(), map[string]string{schemeHTTP: "80", schemeHTTPS: "443"}[u.Scheme])
	}
	return a.Scheme == b.Scheme && a.Hostname() == b.Hostname() && port(a) == port(b)
}

// hostname is the repository's host without port.
func (l location) hostname() string {
	if l.url != nil {
		return l.url.Hostname()
	}
	host, _, _ := net.SplitHostPort(l.host)
	return host
}
