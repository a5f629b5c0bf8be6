package router

import (
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// connOwner is the only client that may use an upstream connection. NTLM and Negotiate authenticate
// a connection instead of a request, so a proxy must not share it (RFC 4559, section 6). The zero
// value means that the connection is shared.
type connOwner struct {
	conn   *clientConn
	client netip.Addr // a load balancer sends the requests of many clients over one connection
}

// hasConnectionAuth reports whether a request has credentials that authenticate its connection.
func hasConnectionAuth(fields http1.Fields) bool {
	for _, f := range fields {
		if !http1.EqualFold(f.Name, "Authorization") && !http1.EqualFold(f.Name, "Proxy-Authorization") {
			continue
		}
		for _, scheme := range []string{"NTLM", "Negotiate", "Nego2", "Kerberos"} {
			if len(f.Value) >= len(scheme) && http1.EqualFold(f.Value[:len(scheme)], scheme) {
				return true
			}
		}
	}
	return false
}

// setConnOwner sets x.owner if this request, or an earlier one on the client's connection, used
// connection-based authentication.
func (x *exchange) setConnOwner() {
	if hasConnectionAuth(x.Fields) {
		x.conn.authenticated.Store(true)
	}
	if x.conn.authenticated.Load() {
		x.owner = connOwner{x.conn, x.client}
	}
}

// acquireAuthenticated is like acquireSticky for the replica to which the client has a connection
// of its own.
func (x *exchange) acquireAuthenticated(now int64, refused []*replica) *replica {
	if x.owner.conn == nil || len(refused) > 0 {
		return nil
	}
	for _, r := range x.route.pool.current.Load().all {
		if r.conns.has(x.connKey(r)) {
			return x.route.pool.acquireSticky(r.stickyID, now, x.route.health)
		}
	}
	return nil
}

// has reports whether the pool has an idle connection with the given key.
func (p *connPool) has(key connKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.idle, func(uc *upstreamConn) bool { return uc.key == key })
}
