package router

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// connectionLogin returns a handler that responds with the last credentials sent on the connection.
func connectionLogin() http.HandlerFunc {
	var users sync.Map
	return func(w http.ResponseWriter, req *http.Request) {
		if credentials := req.Header.Get("Authorization"); credentials != "" {
			users.Store(req.RemoteAddr, credentials)
		}
		user, _ := users.LoadOrStore(req.RemoteAddr, "nobody")
		fmt.Fprint(w, user)
	}
}

func TestAuthenticatedConnectionServesOnlyItsClient(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeHTTPS} {
		for _, credentials := range []string{"NTLM YQ==", "negotiate YQ=="} {
			h := newHarness(t)
			h.table.Settings = &Settings{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
			h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme },
				startDualProtocolUpstream(t, scheme, connectionLogin()), startDualProtocolUpstream(t, scheme, connectionLogin()))
			want := func(c *http.Client, user string, header http.Header) {
				t.Helper()
				req, _ := http.NewRequest(http.MethodGet, "http://"+host, nil)
				req.Header = header
				resp, err := c.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if got, _ := io.ReadAll(resp.Body); string(got) != user {
					t.Errorf("%s: served as %q, want %q", scheme, got, user)
				}
			}
			owner, other := h.client(false), h.client(false)
			want(owner, credentials, http.Header{"Authorization": {credentials}})
			for range 4 {
				want(other, "nobody", nil)
				want(owner, "nobody", http.Header{"X-Forwarded-For": {"192.0.2.1"}})
				want(owner, credentials, nil)
			}
		}
	}
}
