package differential

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"testing"
	"time"
)

// goProxy is httputil.ReverseProxy behind net/http's server.
type goProxy struct {
	ports
	routes sync.Map // host to func() *httputil.ReverseProxy
}

func startGoProxy(t *testing.T, lanes []*lane, cert certificate) *goProxy {
	log.SetOutput(io.Discard) // net/http logs every injected fault
	plain, secure := listen(t), listen(t)
	p := &goProxy{ports: ports{plain: plain.Addr().String(), secure: secure.Addr().String(), h2c: plain.Addr().String()}}
	for _, l := range lanes {
		p.dropConns(l)
	}
	server := &http.Server{Handler: p, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	config := &tls.Config{Certificates: []tls.Certificate{cert.parsed}, NextProtos: []string{"h2", "http/1.1"}}
	go server.Serve(plain)
	go server.Serve(tls.NewListener(secure, config))
	t.Cleanup(func() { server.Close() })
	return p
}

func (p *goProxy) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	host, _, _ := strings.Cut(strings.ToLower(req.Host), ":")
	route, ok := p.routes.Load(strings.TrimSuffix(host, "."))
	if !ok {
		http.NotFound(w, req)
		return
	}
	w.Header()["Content-Type"] = nil // disables content sniffing
	http.NewResponseController(w).EnableFullDuplex()
	route.(func() *httputil.ReverseProxy)().ServeHTTP(w, req)
}

// dropConns gives the lane's routes new connection pools.
func (p *goProxy) dropConns(l *lane) error {
	for _, upstream := range upstreamProtocols {
		p.routes.Store(l.host(upstream), sync.OnceValue(func() *httputil.ReverseProxy { return newReverseProxy(l, upstream) }))
	}
	return nil
}

func newReverseProxy(l *lane, upstream protocol) *httputil.ReverseProxy {
	host := l.host(upstream)
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = upstream.scheme(), l.listener.Addr().String()
			r.Out.URL.RawQuery = r.In.URL.RawQuery
			r.SetXForwarded()
		},
		Transport:     upgradeTransport{regular: newTransport(host, upstream.version), upgrades: newTransport(host, h11)},
		FlushInterval: -1,
	}
}

func newTransport(serverName, version string) *http.Transport {
	transport := &http.Transport{
		TLSClientConfig:    &tls.Config{ServerName: serverName, InsecureSkipVerify: true, CurvePreferences: cheapCurves},
		DisableCompression: true, ExpectContinueTimeout: 100 * time.Millisecond, Protocols: new(http.Protocols),
	}
	transport.Protocols.SetHTTP1(version != h2)
	transport.Protocols.SetHTTP2(version == h2)
	transport.Protocols.SetUnencryptedHTTP2(version == h2)
	return transport
}

// upgradeTransport sends upgrades over HTTP/1.1, because HTTP/2 has none.
type upgradeTransport struct{ regular, upgrades *http.Transport }

func (t upgradeTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get("Upgrade") != "" {
		return t.upgrades.RoundTrip(req)
	}
	return t.regular.RoundTrip(req)
}
