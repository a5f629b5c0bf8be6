package consul

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

const put = "PUT /v1/kv/a HTTP/1.1\r\nHost: consul\r\n"

// write does not wait for the daemon to read, which it may never do.
func (n *host) write(text string) {
	go func() { _, _ = io.WriteString(n.client, text) }()
	synctest.Wait()
}

func (n *host) wantWrite(key, value string) {
	n.t.Helper()
	if op := (<-n.requests).Ops[0]; op.Key != key || string(op.Value) != value {
		n.t.Errorf("wrote %.40q to %q, want %.40q to %q", op.Value, op.Key, value, key)
	}
	time.Sleep(time.Second) // beyond disconnectDelay
	n.results <- kv.Response{}
	n.want(200, "true")
}

func TestEveryFormOfRequestKeepsTheConnectionUsable(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		large := strings.Repeat("x", swarm.MaxKVValueSize)
		for _, c := range []struct{ request, key, value string }{
			{put + "\r\n", "a", ""},
			{put + "Content-Length: 3\r\n\r\none\r\n", "a", "one"},
			{put + fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(large), large), "a", large},
			{put + "Transfer-Encoding: chunked\r\n\r\n1\r\nt\r\n2\r\nwo\r\n0\r\n\r\n", "a", "two"},
			{"PUT /v1/kv/b%20c//../d HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", "b c//../d", ""},
			{"PUT http://consul:8500/v1/kv/e HTTP/1.1\r\nHost: consul\r\n\r\n", "e", ""},
		} {
			n.write(c.request)
			n.wantWrite(c.key, c.value)
		}

		n.send("HEAD /v1/kv/a")
		if response, err := http.ReadResponse(n.replies, &http.Request{Method: http.MethodHead}); err != nil || response.StatusCode != http.StatusMethodNotAllowed || response.Header.Get("Date") == "" {
			t.Fatalf("HEAD: got %v, %v", response, err)
		}
		n.send("GET /v1/kv/%zz")
		n.want(400, "invalid URL")
		n.write(put + "x-consul-namespace: other\r\n\r\n")
		n.want(400, "no namespaces")
		n.send("GET /v1/kv/missing")
		<-n.requests
		n.results <- kv.Response{}
		n.want(404, "")

		n.write(put + "Content-Length: 1\r\n\r\n1" + put + "Content-Length: 1\r\n\r\n2") // pipelined
		n.wantWrite("a", "1")
		n.wantWrite("a", "2")
	})
}

func TestAnUnreadableRequestIsRejectedAndEndsTheConnection(t *testing.T) {
	for request, status := range map[string]int{
		"GET /v1/kv/a\r\n\r\n":                                                   505,
		put + "Content-Length: -1\r\n\r\n":                                       400,
		put + "Transfer-Encoding: chunked\r\n\r\nz\r\n":                          400,
		put + "X: " + strings.Repeat("x", 100_000):                               431,
		put + "Content-Length: 3000000\r\n\r\n" + strings.Repeat("x", 3_000_000): 413,
	} {
		withHost(t, func(t *testing.T, n *host) {
			n.write(request)
			n.want(status, "")
			if _, err := n.replies.ReadByte(); err == nil || len(n.requests) > 0 {
				t.Errorf("%.60q: executed %d requests, and then read with error %v", request, len(n.requests), err)
			}
		})
	}
}

func TestALostConnectionCancelsItsBlockingQuery(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		n.send("GET /v1/kv/a?index=5")
		<-n.requests
		n.socket.Cut(io.ErrClosedPipe)
		_ = n.socket.Close()
		time.Sleep(time.Second)
		select {
		case n.results <- kv.Response{}:
			t.Error("the query is still waiting")
		default:
		}
	})
}

func TestAPanicEndsOnlyItsConnection(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		n.send("GET /v1/status/leader")
		n.results <- kv.Response{} // lacks Cluster
		if _, err := n.replies.ReadByte(); err == nil {
			t.Error("got a response")
		}
	})
}

func TestAnOversizedRequestIsRejectedAfterARestart(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		n.stop()
		half := strings.Repeat("x", 1_500_000)
		n.write(put + "Content-Length: 3000000\r\n\r\n" + half)
		n.startDaemon()
		time.Sleep(lingerTime / 2) // the daemon has stopped reading in the middle of the replay
		n.write(half)
		n.want(413, "")
	})
}
