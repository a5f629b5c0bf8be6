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

// sampleOutcome adds a response to its route's sample. It leaves out the proxy's intended responses, such as
// redirects and maintenance pages, and services without replicas, whose outage is known anyway.
func (s *Server) sampleOutcome(x *exchange, resp *response) {
	r, proxied := x.route, x.replica != nil
	if r == nil || r.pool == nil || r.toManagers() {
		return
	}
	if resp.Status == statusClientClosedRequest {
		if r.metrics.outcomes.Abandon(x.start, time.Now()) {
			s.failed.add(r.Service)
		}
		return
	}
	if !proxied && (resp.Status < 500 || r.closedReason != "" || x.inMaintenance() || len(r.pool.current.Load().all) == 0) {
		return
	}
	if !r.metrics.outcomes.Wants(x.client, x.start) {
		return
	}
	request := outcomes.Request{
		Start: x.start, Client: x.client, Method: x.Method, Host: x.hostName, URL: x.Target,
		Status: resp.Status, Unreachable: !x.connected,
	}
	if isGRPCServerFault(resp.Fields.Get("Grpc-Status")) {
		request.Status = http.StatusInternalServerError
	}
	if r.metrics.outcomes.Add(request) {
		s.failed.add(r.Service)
	}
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
