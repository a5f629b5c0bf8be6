package router

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPostIsNotRetriedAfterReset(t *testing.T) {
	var posts atomic.Int32
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodPost {
			posts.Add(1)
			c, _, _ := http.NewResponseController(w).Hijack()
			c.(*net.TCPConn).SetLinger(0)
			c.Close()
		}
	}))
	for _, earlier := range []int{0, 1, 30} { // the kernel delays acknowledgments on a busy connection
		for range earlier {
			h.getAndRelease()
		}
		got := h.sendRaw("POST / HTTP/1.0\r\nHost: " + host + "\r\n\r\n")
		if n := posts.Swap(0); n != 1 || !strings.HasPrefix(got, "HTTP/1.1 502") {
			t.Errorf("after %d requests: got %q and %d deliveries, want 502 and 1", earlier, got, n)
		}
	}
}

func TestRequestSentAfterUpstreamClosedIsUnprocessed(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, farewell := range []string{"", "HTTP/1.1 408 Request Timeout\r\n\r\n"} {
		x := &exchange{Head: http1.Head{Method: http.MethodPost}, path: "/", route: new(route)}
		uc, err := (&replica{address: listener.Addr().String()}).newConn(x.route, connKey{})
		if err != nil {
			t.Fatal(err)
		}
		c, _ := listener.Accept()
		io.WriteString(c, farewell)
		c.Close()
		rawConn(uc.TCPConn).Read(peerClosed)
		x.encodeRequest()
		err = uc.roundTrip(x)
		uc.finish(false)
		if lost := new(connLostError); !errors.As(err, &lost) || !x.canRetry(err, 1) {
			t.Errorf("after %q: got %v, want an error that allows a retry", farewell, err)
		}
	}
}

func TestRouteLimitsPausedDownload(t *testing.T) {
	aborted := make(chan struct{})
	h := newHarness(t)
	h.addRoute(host, func(r *swarm.Route) { r.IdleTimeout = 200 * time.Millisecond }, startUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		defer close(aborted)
		for block, err := make([]byte, 1<<20), error(nil); err == nil; {
			_, err = w.Write(block)
		}
	}))
	io.WriteString(dialRouter(t, h.plain), "GET / HTTP/1.1\r\nHost: "+host+"\r\n\r\n")
	receive(t, aborted, "the download to be aborted")
}

func TestSlowUploadIsLimitedOnlyByPauses(t *testing.T) {
	start := time.Unix(0, 0)
	now := start.Add(24 * time.Hour)
	for timeout, want := range map[time.Duration]time.Duration{0: defaultIdleTimeout, time.Second: defaultIdleTimeout, time.Hour: time.Hour} {
		x := &exchange{route: &route{Route: swarm.Route{Timeout: timeout}}}
		if got := x.bodyDeadline(start, now, 1).Sub(now); got != want {
			t.Errorf("with timeout %s: the next byte is due in %s, want %s", timeout, got, want)
		}
	}
}

func TestRouteLimitsWaitForReplica(t *testing.T) {
	p := new(pool)
	p.setTasks(nil, time.Now().Add(-time.Second))
	if x := (&exchange{route: &route{Route: swarm.Route{QueueTimeout: time.Second}, pool: p}}); x.waitForReplica() {
		t.Error("the request waited although the outage is older than the queue timeout")
	}
}
