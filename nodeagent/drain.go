package nodeagent

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// drainPollInterval is how often a draining container is checked for active requests.
const drainPollInterval = 50 * time.Millisecond

// drainRequests waits for the container's in-flight requests to complete, for at most its stop
// grace period. The proxies and load balancers have already stopped sending it new ones.
func (w *worker) drainRequests(ctx context.Context) {
	routed, direct := w.drainedPorts()
	_, grace := w.stopping()
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	for began := time.Now(); ; {
		var active int
		var err error
		if len(routed) > 0 {
			active, err = w.agent.conns.RoutedConnections(w.id, routed)
		}
		if len(direct) > 0 && active == 0 && err == nil {
			active, err = w.agent.conns.UnansweredRequests(w.id, direct, time.Since(began))
		}
		if err != nil && ctx.Err() == nil {
			w.agent.log.Warn("failed to count the requests of a stopping task; in-flight requests may fail", "task", w.id, "err", err)
		}
		if err != nil || active == 0 || sleep.For(ctx, drainPollInterval) != nil {
			return
		}
	}
}

// drainedPorts returns the task's ports that routes proxy to, and those that clients connect to themselves. The
// latter may not speak a protocol of requests and responses, so they count only if the wait causes no downtime.
func (w *worker) drainedPorts() (routed, direct []uint16) {
	w.mu.Lock()
	task := w.task
	w.mu.Unlock()
	w.agent.mu.Lock()
	defer w.agent.mu.Unlock()
	services := w.agent.held.Assignment.Services
	at, found := findService(services, task.Service)
	if !found {
		return nil, nil
	}
	if slices.ContainsFunc(services[at].Backends, func(b swarm.Backend) bool { return b.Task != w.id }) {
		direct = slices.Clone(task.Startup.RoutePorts) // for those that it exposes
		for _, port := range services[at].PortsOf(w.id) {
			direct = append(direct, port.Target)
		}
	}
	return services[at].RoutedPorts(), direct
}
