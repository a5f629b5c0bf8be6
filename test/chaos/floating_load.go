package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	loadInterval = 40 * time.Millisecond // between the requests of one client
	loadTimeout  = 20 * time.Second
	loadBody     = "ping"

	routeURL = "https://" + hostName + "/"
	portURL  = "http://" + hostName + ":" + webPort + "/"
)

// A loadClient sends POST requests to the floating IP. Go does not resend those when a connection breaks.
type loadClient struct {
	name, url        string
	keepAlive, http2 bool
}

var (
	connectingClients = []loadClient{{name: "route", url: routeURL}, {name: "published port", url: portURL}}
	keepAliveClients  = []loadClient{
		{name: "HTTP/1.1", url: routeURL, keepAlive: true}, {name: "HTTP/2", url: routeURL, keepAlive: true, http2: true},
	}
)

func (r *floatingRun) transport(c loadClient) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: !c.keepAlive, ForceAttemptHTTP2: c.http2, IdleConnTimeout: time.Second,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // the test cluster signs its own certificates
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, loadTimeout)
			defer cancel()
			_, port, _ := net.SplitHostPort(address)
			return r.cluster.Dial(ctx, network, net.JoinHostPort(r.prober.ip.String(), port))
		},
	}
}

func postEcho(ctx context.Context, transport *http.Transport, url string, body io.Reader) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
	if err != nil {
		return err
	}
	response, err := (&http.Client{Transport: transport, Timeout: loadTimeout}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	echo, err := io.ReadAll(response.Body)
	if err == nil && string(echo) != loadBody {
		err = fmt.Errorf("%s: %.100q", response.Status, echo)
	}
	return err
}

// A load sends requests at a fixed rate, whether or not earlier ones have finished.
type load struct {
	clients []loadClient
	stop    func()
	running sync.WaitGroup

	mu        sync.Mutex
	succeeded map[string]time.Time // by client, the last time
	outage    time.Duration        // the longest time between two successes of a client
	requests  int
	failures  []error
}

func (r *floatingRun) startLoad(ctx context.Context, clients ...loadClient) *load {
	sending, stop := context.WithCancel(ctx)
	l := &load{clients: clients, stop: stop, succeeded: map[string]time.Time{}}
	for _, c := range clients {
		transport := r.transport(c)
		l.running.Go(func() {
			for sleep.For(sending, loadInterval) == nil {
				l.running.Go(func() { l.record(c.name, postEcho(ctx, transport, c.url, strings.NewReader(loadBody))) })
			}
		})
	}
	return l
}

// startUploads begins requests whose bodies end when finish is called.
func (r *floatingRun) startUploads(ctx context.Context, l *load) (finish func()) {
	finished, finish := context.WithCancel(ctx)
	for _, c := range connectingClients {
		body, w := io.Pipe()
		l.running.Go(func() { l.record("upload to "+c.name, postEcho(ctx, r.transport(c), c.url, body)) })
		_, _ = io.WriteString(w, loadBody) // returns once the request is under way, or has failed
		context.AfterFunc(finished, func() { _ = w.Close() })
	}
	return finish
}

func (l *load) record(client string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.requests++; err != nil {
		l.failures = append(l.failures, fmt.Errorf("%s at %s: %w", client, time.Now().UTC().Format(clock), err))
		return
	}
	if last, ok := l.succeeded[client]; ok {
		l.outage = max(l.outage, time.Since(last))
	}
	l.succeeded[client] = time.Now()
}

// awaitSuccess waits for another successful request of each client.
func (l *load) awaitSuccess(ctx context.Context, timeout time.Duration) error {
	since := time.Now()
	return lab.Poll(ctx, timeout, "requests to the floating IP succeed", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range l.clients {
			if l.succeeded[c.name].Before(since) {
				return false
			}
		}
		return true
	})
}

// finish waits for the requests that were sent. The results can then be read without the lock.
func (l *load) finish() {
	l.stop()
	l.running.Wait()
}
