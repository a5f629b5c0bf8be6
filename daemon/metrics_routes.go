package daemon

import (
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/nodeagent/router"
)

// Metrics of this node's reverse proxy.
var (
	httpRequests = figure("http_requests_total", "Total HTTP requests served by a service's route on this node, by status class.", "service", "route", "code")
	httpDuration = figure("http_request_duration_seconds", "Duration of HTTP requests until the last response byte, excluding WebSockets.", "service", "route")
	httpReceived = figure("http_received_bytes_total", "Total bytes received in HTTP request bodies.", "service", "route")
	httpSent     = figure("http_sent_bytes_total", "Total bytes sent in HTTP response bodies.", "service", "route")
)

// routeMetricsTimeout and measureTime add up to less than Prometheus's default scrape timeout.
const routeMetricsTimeout = 3 * time.Second

// readRouteMetrics gives up on a hung router, which would otherwise fail the whole scrape. The
// abandoned read ends when the supervisor kills the router.
func readRouteMetrics(read func() ([]router.RouteMetrics, error)) ([]router.RouteMetrics, error) {
	var routes []router.RouteMetrics
	done := make(chan error, 1)
	go func() {
		var err error
		routes, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return routes, err
	case <-time.After(routeMetricsTimeout):
		return nil, errors.New("the reverse proxy does not respond")
	}
}

// collectRoutes collects the request metrics of this node's router.
func (m meters) collectRoutes(to chan<- prometheus.Metric, read func() ([]router.RouteMetrics, error)) {
	if read == nil {
		return
	}
	routes, err := readRouteMetrics(read)
	if err != nil {
		m.daemon.config.Log.Warn("failed to read route metrics", "err", err)
	}
	for _, r := range routes {
		service := string(r.Service)
		count := func(desc *prometheus.Desc, n float64, more ...string) {
			to <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, n, append([]string{service, r.Route}, more...)...)
		}
		for class, n := range r.Codes {
			if class > 0 {
				count(httpRequests, float64(n), strconv.Itoa(class)+"xx")
			}
		}
		count(httpReceived, float64(r.Received))
		count(httpSent, float64(r.Sent))
		all, buckets := cumulative(r.Durations)
		to <- prometheus.MustNewConstHistogram(httpDuration, all, r.Duration.Seconds(), buckets, service, r.Route)
	}
}

// cumulative converts per-bucket counts to the total count and the cumulative buckets that
// Prometheus expects.
func cumulative(durations []uint64) (all uint64, buckets map[float64]uint64) {
	buckets = map[float64]uint64{}
	bounds := router.Bounds()
	for i, n := range durations {
		all += n
		if i < len(bounds) {
			buckets[bounds[i].Seconds()] = all
		}
	}
	return all, buckets
}
