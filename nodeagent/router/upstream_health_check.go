package router

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// healthCheck runs active HTTP health checks against the replicas of a route.
type healthCheck struct {
	swarm.RouteCheck
	route  *route
	cancel context.CancelFunc

	mu        sync.RWMutex
	unhealthy map[*replica]time.Time // start of each replica's current run of failures
}

const (
	defaultCheckInterval = 30 * time.Second
	defaultCheckTimeout  = 5 * time.Second
)

// startHealthCheck starts checking the replicas of r until stop is called. It returns nil if r has
// no health check.
func startHealthCheck(r *route) *healthCheck {
	if r.Check == nil || r.pool == nil {
		return nil
	}
	c := &healthCheck{RouteCheck: *r.Check, route: r, unhealthy: map[*replica]time.Time{}}
	if c.Interval <= 0 {
		c.Interval = defaultCheckInterval
	}
	if c.Timeout <= 0 {
		c.Timeout = defaultCheckTimeout
	}
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(context.Background())
	go c.run(ctx)
	return c
}

func (c *healthCheck) stop() {
	if c != nil {
		c.cancel()
	}
}

// isHealthy reports whether r can receive requests. A new replica is healthy until it fails a
// check.
func (c *healthCheck) isHealthy(r *replica) bool { return c.unhealthySince(r).IsZero() }

// unhealthySince returns when r started failing its check, or the zero time if it is healthy.
func (c *healthCheck) unhealthySince(r *replica) time.Time {
	if c == nil {
		return time.Time{}
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.unhealthy[r]
}

// run keeps one monitor goroutine running for each replica in the pool.
func (c *healthCheck) run(ctx context.Context) {
	monitors := map[*replica]context.CancelFunc{}
	for ctx.Err() == nil {
		set := c.route.pool.current.Load()
		for r, stop := range monitors {
			if !slices.Contains(set.all, r) {
				stop()
				delete(monitors, r)
			}
		}
		for _, r := range set.all {
			if monitors[r] == nil {
				var replicaCtx context.Context
				replicaCtx, monitors[r] = context.WithCancel(ctx)
				go c.monitor(replicaCtx, r)
			}
		}
		select {
		case <-set.changed:
		case <-ctx.Done():
		}
	}
}

// monitor probes r repeatedly until ctx is canceled.
func (c *healthCheck) monitor(ctx context.Context, r *replica) {
	for ctx.Err() == nil {
		healthy := c.probe(ctx, r)
		_ = sleep.For(ctx, c.recordResult(r, healthy || ctx.Err() != nil, time.Now()))
	}
	c.recordResult(r, true, time.Now()) // in-flight requests may still refer to r
}

// recordResult stores the result of a probe and returns the delay before the next probe. An
// unhealthy replica may still be starting, so its delay is short at first and then grows to the
// configured interval.
func (c *healthCheck) recordResult(r *replica, healthy bool, now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if healthy {
		delete(c.unhealthy, r)
		return c.Interval
	}
	since, known := c.unhealthy[r]
	if !known {
		since, c.unhealthy[r] = now, now
	}
	return min(max(now.Sub(since)/10, replicaPollInterval), c.Interval)
}

// probe reports whether r passes the check. An HTTPS replica may require a server name (SNI), so it
// is probed again with the route's name if it fails without one.
func (c *healthCheck) probe(ctx context.Context, r *replica) bool {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if r.protocol(c.route) != swarm.SchemeHTTPS {
		return c.request(ctx, r, "http", "")
	}
	if c.request(ctx, r, "https", c.route.ServerName) {
		return true
	}
	hosts := c.route.Rule.Hosts()
	return c.route.ServerName == "" && len(hosts) > 0 && c.request(ctx, r, "https", strings.Replace(hosts[0], "*", "www", 1))
}

// request sends one health check on a connection of its own. An empty host means r's address.
func (c *healthCheck) request(ctx context.Context, r *replica, scheme, host string) bool {
	client := singleUseTransport(r.protocol(c.route), host)
	client.TLSHandshakeTimeout = c.Timeout
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+r.address+c.Path, nil)
	if err != nil {
		return false
	}
	req.Host = host
	resp, err := client.RoundTrip(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	if c.Status != 0 {
		return resp.StatusCode == c.Status
	}
	return resp.StatusCode >= 200 && resp.StatusCode < 400
}

// singleUseTransport returns a transport for one request of the node's own to a replica.
func singleUseTransport(scheme swarm.RouteScheme, serverName string) *http.Transport {
	h2c := scheme == swarm.SchemeH2C
	client := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: upstreamTLSConfig(serverName), TLSHandshakeTimeout: minHandshakeTimeout,
		Protocols: new(http.Protocols),
	}
	client.Protocols.SetHTTP1(!h2c)
	client.Protocols.SetHTTP2(!h2c)
	client.Protocols.SetUnencryptedHTTP2(h2c)
	return client
}
