package main

import (
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
)

// A provider is the Gitea server for single sign-on. An OpenID provider needs HTTPS, so it is not the one that
// the CI runner clones from.
type provider struct {
	*gitea.Server
	front *httptest.Server // terminates TLS
}

// startProvider starts the provider, and makes the daemon trust its certificate.
func (s *stage) startProvider(ctx context.Context) (err error) {
	p := &s.provider
	p.front = httptest.NewUnstartedServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", strings.TrimPrefix(p.URL, "http://")
		r.SetXForwarded()
	}, Transport: new(http.Transport)})
	if p.Server, err = gitea.StartBehind(ctx, filepath.Join(s.Lab.Dir, "provider"), "unused", "https://"+p.front.Listener.Addr().String()); err != nil {
		return err
	}
	p.front.StartTLS()
	file := filepath.Join(s.Lab.Dir, "provider.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.front.Certificate().Raw}), 0o644); err != nil {
		return err
	}
	return os.Setenv("SSL_CERT_FILE", file)
}

func (p provider) close() error {
	if p.front != nil {
		p.front.Close()
	}
	if p.Server == nil {
		return nil
	}
	return p.Close()
}
