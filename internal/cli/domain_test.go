package cli

import (
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

func TestDomainIsUsedOnlyIfTheAPIPortDoesNotAnswer(t *testing.T) {
	roots := x509.NewCertPool()
	serve := func(status int, body string) *url.URL {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		roots.AddCert(server.Certificate())
		return &url.URL{Scheme: "https", Host: server.Listener.Addr().String()}
	}
	cluster, proxy, site := serve(http.StatusOK, `{"certificates": "PEM"}`), serve(http.StatusUnauthorized, ""), serve(http.StatusOK, "<html>")
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	noTLS := &url.URL{Scheme: "https", Host: plain.Listener.Addr().String()}

	for name, c := range map[string]struct {
		port, domain *url.URL
		want         bool
	}{
		"both":                {cluster, cluster, false},
		"a proxy on the port": {proxy, cluster, false},
		"only the domain":     {noTLS, cluster, true},
		"a site on port 443":  {noTLS, site, false},
	} {
		if got := servesOnlyOnDomain(t.Context(), c.port, c.domain, roots); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
