package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	requestInterval = 100 * time.Millisecond // per client
	connectTimeout  = 3 * time.Second        // per node; then the client tries the next node
	responseTimeout = 20 * time.Second

	// reuseWindow covers the time after a partition in which a proxy can still send a POST on a pooled
	// connection to the lost node. It cannot know whether that request arrived, so it must not retry.
	reuseWindow = 2 * time.Second
)

var errPostLost = errors.New("POST got 502")

// load generates continuous traffic from clients outside the cluster.
type load struct {
	cluster *lab.Cluster
	tls     *tls.Config
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu             sync.Mutex
	partitioned    *lab.Host // the node that was disconnected
	partitionStart time.Time // just before the link went down
	partitionedAt  time.Time // just after the link went down
	healedAt       time.Time
	succeeded      int
	slowest        time.Duration
	inFlight       int // requests affected by the partition
	lost           int // inFlight requests that failed
	failed         []error
}

// startLoad starts three clients per node (HTTP/1.1 keep-alive, HTTP/2 and WebSocket), plus one
// client that opens a new connection for each request.
func startLoad(ctx context.Context, c *lab.Cluster, o *external) (*load, error) {
	l := &load{cluster: c, tls: o.tlsConfig()}
	ctx, l.cancel = context.WithCancel(ctx)
	for i, h := range c.Hosts {
		s, err := l.openSocket(ctx, h)
		if err != nil {
			l.stop()
			return nil, fmt.Errorf("open WebSocket through %s: %w", h.Name, err)
		}
		l.clients.Go(func() { l.sendMessages(ctx, s) })
		l.clients.Go(func() { l.sendRequests(ctx, l.client(i, false), "https://"+shop) })
		l.clients.Go(func() { l.sendRequests(ctx, l.client(i, true), fmt.Sprintf("https://guest%d.example.org", i)) })
	}
	noKeepAlive := l.client(0, false)
	noKeepAlive.Transport.(*http.Transport).DisableKeepAlives = true
	l.clients.Go(func() { l.sendRequests(ctx, noKeepAlive, "https://"+shop) })
	return l, nil
}

func (l *load) stop() {
	l.cancel()
	l.clients.Wait()
}

// client returns an HTTP client that rotates through the node addresses, like round-robin DNS. If a
// connection fails, it tries the next node, as browsers do.
func (l *load) client(next int, http2 bool) *http.Client {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	config := l.tls.Clone()
	config.NextProtos = []string{"http/1.1"}
	if http2 {
		config.NextProtos = []string{"h2"}
	}
	var mu sync.Mutex
	return &http.Client{Timeout: responseTimeout, Transport: &http.Transport{Protocols: protocols, DialTLSContext: func(ctx context.Context, _, address string) (c net.Conn, err error) {
		mu.Lock()
		first := next
		next++
		mu.Unlock()
		name, _, _ := net.SplitHostPort(address)
		for i := range l.cluster.Hosts {
			if c, err = l.connect(ctx, l.cluster.Hosts[(first+i)%len(l.cluster.Hosts)], name, config); err == nil {
				return c, nil
			}
		}
		return nil, err
	}}}
}

// connect opens a TLS connection to h with name as the SNI server name.
func (l *load) connect(ctx context.Context, h *lab.Host, name string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var plain net.Conn
	err := l.cluster.Within(func() (err error) {
		plain, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(h.Address, "443"))
		return err
	})
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	config.ServerName = name
	secure := tls.Client(plain, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("TLS handshake with %s: %w", h.Name, err), plain.Close())
	}
	return secure, nil
}

// sendRequests alternates GET and POST requests until ctx is done. A request in flight is never
// canceled.
func (l *load) sendRequests(ctx context.Context, client *http.Client, url string) {
	defer client.CloseIdleConnections()
	for i := 0; sleep.For(ctx, requestInterval) == nil; i++ {
		start, via := time.Now(), ""
		trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { via, _, _ = net.SplitHostPort(c.Conn.RemoteAddr().String()) }}
		err := l.sendRequest(httptrace.WithClientTrace(context.Background(), trace), client, url, bodies[i%len(bodies)])
		l.record(start, via, err)
	}
}

// bodies are the request bodies; an empty body means GET. The largest is long enough that the
// router streams it.
var bodies = []string{"", strings.Repeat("small ", 100), "", strings.Repeat("large ", 10_000)}

func (l *load) sendRequest(ctx context.Context, client *http.Client, url, body string) error {
	method, want := http.MethodGet, "hello from "
	if body != "" {
		method, want = http.MethodPost, body
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if method == http.MethodPost && resp.StatusCode == http.StatusBadGateway {
		return fmt.Errorf("%w: %s: %.200s", errPostLost, url, text)
	}
	if err == nil && (resp.StatusCode != http.StatusOK || !bytes.HasPrefix(text, []byte(want))) {
		err = fmt.Errorf("%s %s: %s: %.200s", method, url, resp.Status, text)
	}
	return err
}

// record records the outcome of a request. Requests affected by the partition are counted
// separately, because they may be slow or fail. A request is affected if it went through the
// disconnected node or to a replica on that node.
func (l *load) record(start time.Time, via string, err error) {
	elapsed := time.Since(start)
	l.mu.Lock()
	defer l.mu.Unlock()
	sentToLostNode := start.Before(l.partitionedAt) || errors.Is(err, errPostLost) && start.Before(l.partitionedAt.Add(reuseWindow))
	switch {
	case l.partitioned != nil && start.Add(elapsed).After(l.partitionStart) && (via == l.partitioned.Address && start.Before(l.healedAt) || sentToLostNode):
		l.inFlight++
		if err != nil {
			l.lost++
		}
	case err == nil:
		l.succeeded++
		l.slowest = max(l.slowest, elapsed)
	default:
		l.failed = append(l.failed, fmt.Errorf("at %s, after %.1f s, through %s: %w", start.UTC().Format(time.StampMilli), elapsed.Seconds(), via, err))
	}
}

// partition disconnects h from the network.
func (l *load) partition(h *lab.Host) error {
	l.mu.Lock()
	l.partitioned, l.partitionStart, l.partitionedAt, l.healedAt = h, time.Now(), time.Now().Add(time.Hour), time.Now().Add(time.Hour)
	l.mu.Unlock()
	err := h.Cut()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitionedAt = time.Now()
	return err
}

// heal reconnects the partitioned node.
func (l *load) heal() error {
	err := l.partitioned.Heal()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.healedAt = time.Now()
	return err
}

// tally summarizes the requests since the previous call and resets the counters. It returns an
// error if a request failed unexpectedly or none succeeded.
func (l *load) tally() (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := fmt.Sprintf("%d requests succeeded, the slowest in %.1f s", l.succeeded, l.slowest.Seconds())
	if l.inFlight > 0 {
		text += fmt.Sprintf("; %d more were in flight when %s was partitioned, of which %d failed", l.inFlight, l.partitioned.Name, l.lost)
	}
	var err error
	if n := len(l.failed); n > 0 {
		err = fmt.Errorf("%s; %d failed:\n%w", text, n, errors.Join(l.failed[:min(n, 10)]...))
	} else if l.succeeded == 0 {
		err = errors.New("no request succeeded")
	}
	l.succeeded, l.slowest, l.inFlight, l.lost, l.failed = 0, 0, 0, 0, nil
	return text, err
}
