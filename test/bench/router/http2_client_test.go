package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"
)

// requestOverHTTP2 sends at least n requests to a net/http server.
func requestOverHTTP2(k kind, n int, handler http.Handler) error {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	c := &http2Client{kind: k, address: server.Listener.Addr().String(), streams: 4}
	defer c.close()
	return c.run(func(time.Duration) bool { n--; return n > 0 })
}

func TestHTTP2ClientReceivesMoreThanItsWindow(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(largeBody) })
	if err := requestOverHTTP2(kind{protocol: protocolHTTP2, size: large}, 2*connWindow/large, handler); err != nil {
		t.Fatal(err)
	}
}

func TestGRPCClientAndReplicaInteroperateWithNetHTTP(t *testing.T) {
	replica, err := listenAndServe(serveGRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer replica.Close()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: replica.Addr().String()})
	proxy.Transport = transport
	if err := requestOverHTTP2(kind{protocol: protocolGRPC}, 100, proxy); err != nil {
		t.Fatal(err)
	}
}

func TestHTTP2ClientRejectsWrongResponses(t *testing.T) {
	for want, test := range map[string]struct {
		protocol protocol
		status   int
		body     []byte
	}{
		"unexpected status":      {protocolHTTP2, http.StatusBadGateway, largeBody[:small]},
		"unexpected data":        {protocolHTTP2, http.StatusOK, make([]byte, small)},
		"are missing":            {protocolHTTP2, http.StatusOK, largeBody[:small-1]},
		"unexpected grpc-status": {protocolGRPC, http.StatusOK, grpcResponse},
	} {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.status)
			w.Write(test.body)
		})
		err := requestOverHTTP2(kind{protocol: test.protocol, size: small}, 1, handler)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
