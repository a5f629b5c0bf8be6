package router

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// harness runs an in-process router with an HTTP and an HTTPS listener, and provides clients for
// it.
type harness struct {
	*Server
	t             testing.TB
	table         Table
	plain, secure string // "127.0.0.1:PORT"
}

func newHarness(t testing.TB, configure ...func(*frontend)) *harness {
	h := &harness{Server: NewServer(), t: t}
	for _, fn := range configure {
		fn(&h.frontend)
	}
	h.plain, h.secure = h.openListener("http", false), h.openListener("https", true)
	t.Cleanup(h.close)
	return h
}

func (h *harness) openListener(name string, secure bool) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	defer listener.Close()
	file, err := listener.(*net.TCPListener).File()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := h.listen(name, file, secure); err != nil {
		h.t.Fatal(err)
	}
	return listener.Addr().String()
}

func (h *harness) close() {
	h.mu.Lock()
	for _, r := range h.current.Load().routes {
		r.health.stop()
	}
	h.mu.Unlock()
	h.frontend.mu.Lock()
	for _, listener := range h.listeners {
		_ = listener.Close()
	}
	h.frontend.mu.Unlock()
	h.closeAll()
}

// apply loads h.table into the router.
func (h *harness) apply() {
	h.t.Helper()
	data, err := codec.Encode(h.table.sorted())
	if err != nil {
		h.t.Fatal(err)
	}
	if err := h.Server.loadTable(data); err != nil {
		h.t.Fatal(err)
	}
}

// addRoute adds a route that sends requests for the given host to the given replica addresses, and
// applies the table.
func (h *harness) addRoute(host string, configure func(*swarm.Route), replicas ...string) {
	h.t.Helper()
	e := Entry{Stack: "shop", Service: swarm.ServiceID(host), Route: swarm.Route{
		Name: host, Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}, Plain: true, TLS: true, Port: 80,
	}}
	if configure != nil {
		configure(&e.Route)
	}
	h.table.Routes = append(h.table.Routes, e)
	h.table.Targets = append(h.table.Targets, Target{Service: e.Service, Port: 80, Replicas: tasks(replicas...)})
	h.apply()
}

// inFlight returns the in-flight counter of the replica at address. The counter stays valid after
// the replica is removed.
func (h *harness) inFlight(address string) *atomic.Int64 {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.pools {
		for _, r := range p.current.Load().all {
			if r.address == address {
				return &r.inFlight
			}
		}
	}
	h.t.Fatalf("no replica at %s", address)
	return nil
}

func tasks(addresses ...string) map[swarm.TaskID]string {
	all := map[swarm.TaskID]string{}
	for _, address := range addresses {
		all[swarm.TaskID("task at "+address)] = address
	}
	return all
}

func taskID(address string) swarm.TaskID { return swarm.TaskID(address) }

// startUpstream starts a test server for handler and returns its address.
func startUpstream(t testing.TB, handler http.HandlerFunc) string {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func respondWith(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

// client returns an HTTP client that sends requests for every host to the router and skips
// certificate verification.
func (h *harness) client(http2 bool) *http.Client {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	transport := &http.Transport{
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			if strings.HasSuffix(address, ":443") {
				return net.Dial("tcp", h.secure)
			}
			return net.Dial("tcp", h.plain)
		},
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, Protocols: protocols, DisableCompression: true,
	}
	h.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// get returns the status code and body of a GET request.
func (h *harness) get(c *http.Client, url string) (int, string) {
	h.t.Helper()
	resp, err := c.Get(url)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		h.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// sendRaw writes text to the HTTP listener and returns everything received until the router closes
// the connection.
func (h *harness) sendRaw(text string) string {
	h.t.Helper()
	c, err := net.Dial("tcp", h.plain)
	if err != nil {
		h.t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(c, text)
	resp, _ := io.ReadAll(c)
	return string(resp)
}

// selfSignedCert returns a self-signed certificate for names.
func selfSignedCert(t testing.TB, names ...string) Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), DNSNames: names, NotAfter: time.Now().Add(time.Hour)}
	chain, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return Certificate{
		Names: names, Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}), Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}
}
