package router

import (
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestConnectionLimitAppliesToHTTP2 checks that idle connections are evicted at the limit, so that
// new clients are still served.
func TestConnectionLimitAppliesToHTTP2(t *testing.T) {
	const limit = 20
	h := newHarness(t, func(f *frontend) { f.maxClients = limit })
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	open := func() int {
		h.frontend.mu.Lock()
		defer h.frontend.mu.Unlock()
		return len(h.clients)
	}
	for range 3 * limit {
		testutil.Await(t, "a new client to be served", func() bool { // the one that triggers an eviction is refused
			resp, err := h.client(true).Get("https://" + host)
			if err == nil {
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
			return err == nil
		})
	}
	if n := open(); n == 0 || n > limit {
		t.Errorf("got %d tracked connections, want between 1 and the limit", n)
	}
}

func TestStalledHTTP2BodyTimesOut(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	upstream, lengths := startUploadSink(t)
	h.addRoute(host, func(r *swarm.Route) { r.IdleTimeout = 100 * time.Millisecond }, upstream)
	for _, length := range []int64{1000, 100_000, -1} {
		body, pw := io.Pipe()
		req, _ := http.NewRequest(http.MethodPost, "https://"+host, body)
		req.ContentLength = length
		go func() { _, _ = io.WriteString(pw, "x") }()
		resp, err := h.client(true).Do(req)
		if err != nil {
			t.Errorf("%d bytes: %v", length, err)
			continue
		}
		resp.Body.Close()
		pw.Close()
		if resp.StatusCode != http.StatusRequestTimeout {
			t.Errorf("%d bytes: got status %d, want 408", length, resp.StatusCode)
		}
	}
	wantLengths(t, lengths, 100_000, -1)
}

func TestHTTP2ConnectionWithActiveCallIsNotEvicted(t *testing.T) {
	h := newGRPCHarness(t, echoLines)
	send, _, in := h.startCall(t)
	h.evictIdle()
	_, _ = io.WriteString(send, "a\n")
	if got, err := in.ReadString('\n'); got != "echo a\n" {
		t.Errorf("got %q, %v; want an echo", got, err)
	}
}

func TestDrainClosesHTTP2ConnectionAfterItsLastCall(t *testing.T) {
	h, drained := newGRPCHarness(t, echoLines), make(chan struct{})
	send, _, in := h.startCall(t)
	h.frontend.drain()
	go func() { h.frontend.wg.Wait(); close(drained) }()
	_, _ = io.WriteString(send, "a\n")
	send.Close()
	if got, err := io.ReadAll(in); string(got) != "echo a\n" || err != nil {
		t.Errorf("got %q, %v; want an echo", got, err)
	}
	receive(t, drained, "the connection to close")
}

func TestPausedHTTP2DownloadEndsAfterIdleTimeout(t *testing.T) {
	h, ended := newHarness(t), make(chan struct{})
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) { r.IdleTimeout = 100 * time.Millisecond }, startUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.Copy(w, rand.Reader)
		close(ended)
	}))
	client := h.client(true)
	client.Timeout = 0
	resp, err := client.Get("https://" + host)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	receive(t, ended, "the download to be aborted")
}

func TestHTTP2ClientGetsLargeHeadersButNoInvalidOnes(t *testing.T) {
	h, large := newHarness(t), strings.Repeat("~", 40_000)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Invalid", "a\x7fb")
		w.Header().Set("Large", req.URL.RawQuery)
	}))
	resp, err := h.client(true).Get("https://" + host + "?" + large)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := resp.Header.Get("Large"); got != large {
		t.Errorf("got a header of %d bytes, want %d", len(got), len(large))
	}
}

// A replica with one worker reads one upload at a time, while a browser sends all of them at once.
func TestWaitingUploadsDoNotBlockTheOneBeingRead(t *testing.T) {
	const waiting, size = 8, 32 << 20
	h := newGRPCHarness(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/wait" {
			http.NewResponseController(w).Flush()
			<-req.Context().Done()
		}
		io.Copy(io.Discard, req.Body)
	})
	client, body := h.client(true), strings.Repeat("x", size)
	client.Timeout = 0 // a timeout would release the windows of the waiting uploads
	for range waiting {
		resp, err := client.Post("https://"+host+"/wait", "text/plain", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
	}
	client.Timeout = time.Minute
	resp, err := client.Post("https://"+host, "text/plain", strings.NewReader(body))
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("got %v, %v; want status 200", resp, err)
	}
	resp.Body.Close()
}
