package router

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

// durationBuckets are the upper bounds of the request duration histogram. They follow the
// Prometheus defaults.
var durationBuckets = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond,
	250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// routeMetrics holds the request counters of one route.
type routeMetrics struct {
	codes     [6]atomic.Uint64 // indexed by status class (status / 100)
	durations [len(durationBuckets) + 1]atomic.Uint64
	duration  atomic.Int64 // sum, in nanoseconds
	received  atomic.Int64 // body bytes
	sent      atomic.Int64
	outcomes  outcomes.Recorder
}

func (c *routeMetrics) observe(x *exchange, elapsed time.Duration) {
	c.codes[min(x.status/100, len(c.codes)-1)].Add(1)
	if !x.streamOpened.IsZero() { // the client decides how long a stream lasts
		elapsed = x.streamOpened.Sub(x.start)
	}
	if x.status != 101 { // a WebSocket's lifetime is not a measure of latency
		i := 0
		for i < len(durationBuckets) && elapsed > durationBuckets[i] {
			i++
		}
		c.durations[i].Add(1)
		c.duration.Add(int64(elapsed))
	}
	if x.received > 0 {
		c.received.Add(x.received)
	}
	c.sent.Add(x.sent)
}

// RouteMetrics holds the metrics of one route since the router process started.
type RouteMetrics struct {
	Service   swarm.ServiceID `cbor:"1,keyasint,omitempty"`
	Route     string          `cbor:"2,keyasint,omitempty"`
	Codes     []uint64        `cbor:"3,keyasint,omitempty"` // request count by status class (status / 100)
	Durations []uint64        `cbor:"4,keyasint,omitempty"` // non-cumulative histogram: one count per bucket, then the overflow; excludes WebSockets
	Duration  time.Duration   `cbor:"5,keyasint,omitempty"` // sum of the durations in the histogram
	Received  int64           `cbor:"6,keyasint,omitempty"` // request body bytes
	Sent      int64           `cbor:"7,keyasint,omitempty"` // response body bytes
}

// Bounds returns the upper bounds of the request duration histogram.
func Bounds() []time.Duration { return durationBuckets[:] }

// metricsRegistry preserves each route's metrics across table updates.
type metricsRegistry struct {
	mu      sync.Mutex
	byRoute map[routeKey]*routeMetrics
}

func (c *metricsRegistry) forRoute(key routeKey) *routeMetrics {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byRoute == nil {
		c.byRoute = map[routeKey]*routeMetrics{}
	}
	if c.byRoute[key] == nil {
		c.byRoute[key] = new(routeMetrics)
	}
	return c.byRoute[key]
}

// retain drops the metrics of all routes except the given ones.
func (c *metricsRegistry) retain(routes []*route) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := map[routeKey]*routeMetrics{}
	for _, r := range routes {
		kept[r.key()] = r.metrics
	}
	c.byRoute = kept
}

// collectMetrics returns a snapshot of the metrics of routes.
func collectMetrics(routes []*route) []RouteMetrics {
	all := make([]RouteMetrics, 0, len(routes))
	for _, r := range routes {
		m := RouteMetrics{
			Service: r.Service, Route: r.Name,
			Duration: time.Duration(r.metrics.duration.Load()), Received: r.metrics.received.Load(), Sent: r.metrics.sent.Load(),
		}
		for i := range r.metrics.codes {
			m.Codes = append(m.Codes, r.metrics.codes[i].Load())
		}
		for i := range r.metrics.durations {
			m.Durations = append(m.Durations, r.metrics.durations[i].Load())
		}
		all = append(all, m)
	}
	return all
}
