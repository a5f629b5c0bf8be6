package consul

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/relay"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
)

// host is a container's relay and the daemons that come and go behind it. The test plays the managers.
type host struct {
	t        *testing.T
	client   net.Conn
	replies  *bufio.Reader
	requests chan kv.Request  // that reached the managers
	results  chan kv.Response // for the request in progress

	mu     sync.Mutex
	socket *agenttest.Pipe
	stop   func()
}

func withHost(t *testing.T, test func(*testing.T, *host)) {
	synctest.Test(t, func(t *testing.T) {
		n := &host{t: t, requests: make(chan kv.Request, 10), results: make(chan kv.Response)}
		n.startDaemon()
		container := agenttest.NewPipe()
		go relay.Serve(container, "shop/web.1.a", n.dial)
		n.client, _ = container.Dial(t.Context())
		n.replies = bufio.NewReader(n.client)
		defer func() {
			_, _ = n.client.Close(), container.Close()
			n.stop()
			time.Sleep(time.Minute) // virtual; lets the relay give up
		}()
		test(t, n)
	})
}

func (n *host) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	n.requests <- r
	select {
	case response := <-n.results:
		return response, nil
	case <-ctx.Done():
		return kv.Response{}, ctx.Err()
	}
}

// pipeConn is an in-memory connection, which cannot be closed in one direction.
type pipeConn struct{ net.Conn }

func (pipeConn) CloseWrite() error { return errors.ErrUnsupported }

func (n *host) dial() (relay.Conn, error) {
	n.mu.Lock()
	socket := n.socket
	n.mu.Unlock()
	conn, err := socket.Dial(n.t.Context())
	return pipeConn{conn}, err
}

func (n *host) startDaemon() {
	ctx, cancel := context.WithCancel(n.t.Context())
	socket := agenttest.NewPipe()
	var wg sync.WaitGroup
	wg.Go(func() { _ = Serve(ctx, socket, n, slog.New(slog.DiscardHandler)) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.socket, n.stop = socket, func() { cancel(); wg.Wait() }
}

func (n *host) killDaemon() {
	n.mu.Lock()
	_ = n.socket.Close()
	n.socket.Cut(net.ErrClosed)
	n.mu.Unlock()
	n.stop()
}

func (n *host) send(request string) {
	_, _ = io.WriteString(n.client, request+" HTTP/1.1\r\nHost: consul\r\n\r\n") // want reports a closed connection
	synctest.Wait()
}

func (n *host) want(status int, text string) {
	n.t.Helper()
	response, err := http.ReadResponse(n.replies, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != status || !strings.Contains(string(body), text) {
		n.t.Fatalf("got %d %.200q, want %d %q", response.StatusCode, body, status, text)
	}
}

func TestWatchesAndRenewalsSurviveARestartAndACrash(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		large := strings.Repeat("x", 100_000)
		for request, want := range map[string]string{"GET /v1/kv/a?raw&index=5": large, "PUT /v1/session/renew/s": `"ID":"s"`} {
			n.send(request)
			for _, stop := range []func(){func() { n.stop() }, n.killDaemon} {
				time.Sleep(time.Minute)
				stop()
				time.Sleep(5 * time.Second)
				n.startDaemon()
			}
			time.Sleep(time.Second)
			n.results <- kv.Response{Entries: []*kv.Entry{{Value: []byte(large)}}, Sessions: []*kv.Session{{ID: "s"}}}
			n.want(200, want)
		}
		if r := <-n.requests; r.Task != "shop/web.1.a" {
			t.Errorf("the request came from %q", r.Task)
		}
	})
}

func TestEveryWriteIsExecutedOnceAcrossARestart(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		n.send("PUT /v1/kv/a")
		go n.stop()
		time.Sleep(time.Second)
		n.results <- kv.Response{}
		n.want(200, "true")

		n.send("PUT /v1/kv/b")         // while no daemon runs
		backlog := agenttest.NewPipe() // of a daemon that stops before it has accepted the connection
		n.mu.Lock()
		n.socket = backlog
		n.mu.Unlock()
		conn, _ := backlog.Accept()
		n.startDaemon()
		_ = conn.Close()
		n.results <- kv.Response{}
		if n.want(200, "true"); len(n.requests) != 2 {
			t.Errorf("2 writes were executed %d times", len(n.requests))
		}
	})
}

func TestAWriteIsNotRepeatedAfterACrash(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		n.send("PUT /v1/kv/a")
		n.killDaemon()
		n.startDaemon()
		if n.want(500, "may or may not"); len(n.requests) != 1 {
			t.Errorf("the write was executed %d times", len(n.requests))
		}
		synctest.Wait()
		n.killDaemon() // while the connection is idle
		n.startDaemon()
		time.Sleep(time.Second)
		n.send("PUT /v1/kv/b")
		n.results <- kv.Response{}
		n.want(200, "true")
	})
}

func TestAWatchFailsSoonIfTheDaemonIsGoneOrHangs(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		withHost(t, func(t *testing.T, n *host) {
			n.send("GET /v1/kv/lock?index=5")
			start := time.Now()
			if n.killDaemon(); hangs {
				socket := agenttest.NewPipe()
				defer func() { _ = socket.Close() }()
				n.mu.Lock()
				n.socket = socket
				n.mu.Unlock()
				go func() {
					if conn, err := socket.Accept(); err == nil {
						_, _ = io.Copy(io.Discard, conn)
					}
				}()
			}
			if n.want(500, "not responding"); time.Since(start) > 11*time.Second {
				t.Errorf("the watch failed after %v", time.Since(start))
			}
		})
	}
}

func TestABodyIsSentAfter100Continue(t *testing.T) {
	withHost(t, func(t *testing.T, n *host) {
		_, _ = io.WriteString(n.client, "PUT /v1/kv/a HTTP/1.1\r\nHost: consul\r\nContent-Length: 3\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n")
		n.want(100, "")
		_, _ = io.WriteString(n.client, "one")
		if r := <-n.requests; string(r.Ops[0].Value) != "one" {
			t.Errorf("the value is %q", r.Ops[0].Value)
		}
		n.results <- kv.Response{}
		n.want(200, "true")
		if _, err := n.replies.ReadByte(); err != io.EOF { //nolint:errorlint // io.EOF is not wrapped
			t.Errorf("the connection stayed open: %v", err)
		}
	})
}
