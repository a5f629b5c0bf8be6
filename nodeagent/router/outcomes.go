package router

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

// outcomeSample is a request that belongs to its route's sample.
type outcomeSample struct {
	wanted bool
	wait   *outcomes.Wait
}

func (x *exchange) hasOutcome() bool {
	return x.route != nil && x.route.pool != nil && !x.route.toManagers()
}

func (x *exchange) outcomeRequest() outcomes.Request {
	return outcomes.Request{Start: x.start, Client: x.client, Method: x.Method, Host: x.hostName, URL: x.Target}
}

// beginOutcome decides whether a request is sampled. One that is about to be proxied may also fail by hanging, unless
// the time is the client's, for an upload, or that of a service that wakes up.
func (s *Server) beginOutcome(x *exchange, proxied bool) outcomeSample {
	if !x.hasOutcome() || !x.route.metrics.outcomes.Wants(x.client, x.start) {
		return outcomeSample{}
	}
	r, sample := x.route, outcomeSample{wanted: true}
	if proxied && x.body == nil && len(r.pool.current.Load().all) > 0 {
		sample.wait = r.metrics.outcomes.Await(x.outcomeRequest(), func() { s.failed.add(r.Service) })
	}
	return sample
}

// endOutcome adds a response to its route's sample. It leaves out the proxy's intended responses, such as
// redirects and maintenance pages, and services without replicas, whose outage is known anyway.
func (s *Server) endOutcome(x *exchange, sample outcomeSample, resp *response) {
	abandoned := resp.Status == statusClientClosedRequest
	if !sample.wanted && !abandoned || !x.hasOutcome() {
		return
	}
	r, failed := x.route, false
	switch {
	case abandoned:
		failed = r.metrics.outcomes.Abandon(x.start, sample.wait)
	case x.replica != nil || sample.wait != nil || resp.Status >= 500 && x.expectsReplica():
		request := x.outcomeRequest()
		request.Status, request.Took, request.Unreachable = resp.Status, time.Since(x.start), !x.connected
		if isGRPCServerFault(resp.Fields.Get("Grpc-Status")) {
			request.Status = http.StatusInternalServerError
		}
		failed = r.metrics.outcomes.Add(request, sample.wait)
	}
	if failed {
		s.failed.add(r.Service)
	}
}

func (x *exchange) expectsReplica() bool {
	return x.route.closedReason == "" && !x.inMaintenance() && len(x.route.pool.current.Load().all) > 0
}

// serviceSet collects services until they are fetched.
type serviceSet struct {
	mu       sync.Mutex
	services map[swarm.ServiceID]bool
}

func (s *serviceSet) add(service swarm.ServiceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.services == nil {
		s.services = map[swarm.ServiceID]bool{}
	}
	s.services[service] = true
}

func (s *serviceSet) drain() []swarm.ServiceID {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.services)
	return slices.Sorted(maps.Keys(s.services))
}

// summarizeOutcomes returns a summary for each route of a service.
func (s *Server) summarizeOutcomes(service swarm.ServiceID, window time.Duration) (summaries []outcomes.Summary) {
	for _, r := range s.current.Load().routes {
		if r.Service == service {
			summary := r.metrics.outcomes.Summarize(time.Now().Add(-window))
			summary.Route = r.Name
			summaries = append(summaries, summary)
		}
	}
	return summaries
}

// Outcomes summarizes the recent requests to each route of a service in the active router process.
func (c *Client) Outcomes(service swarm.ServiceID, window time.Duration) ([]outcomes.Summary, error) {
	results, err := c.query(queryRequest{Outcomes: service, Window: window})
	if len(results) == 0 {
		return nil, err
	}
	return results[0].Outcomes, nil
}

// Failed returns a channel that receives the services for which requests have just failed. They arrive with the
// regular polls of the access log, so a node without errors does no extra work.
func (c *Client) Failed() <-chan []swarm.ServiceID { return c.failed }
