package router

import (
	"crypto/tls"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAPIRequestsReachOnlyManagers(t *testing.T) {
	other := httptest.NewUnstartedServer(respondWith("not a manager"))
	other.TLS = &tls.Config{NextProtos: []string{identity.ProtocolDomain, "http/1.1"}}
	other.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		identity.ProtocolDomain: func(*http.Server, *tls.Conn, http.Handler) { t.Error("an unknown certificate was accepted") },
	}
	other.StartTLS()
	defer other.Close()

	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.table.AddAPI(swarm.APIRoute{Domain: host, Managers: []string{other.Listener.Addr().String()}, Roots: selfSignedCert(t, "root").Chain})
	h.table.Routes[0].Route.QueueTimeout = time.Millisecond // no real manager will appear
	h.addRoute(host, func(r *swarm.Route) { r.Priority, r.Shared = math.MaxInt, true }, startUpstream(t, respondWith("a stack")))
	resp, err := h.client(false).Get("https://" + host)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusBadGateway {
		t.Errorf("got %s, want a gateway error", resp.Status)
	}
}
