package nodeagent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	networkRetryFirst = 100 * time.Millisecond
	networkRetryLast  = 5 * time.Second
)

// passes counts the times that the network was set. What is asked for while
// one runs waits for the next, and many wait for the same one.
type passes struct {
	dirty chan struct{}

	mu       sync.Mutex
	asked    uint64
	done     uint64
	err      error // of the last pass
	over     chan struct{}
	services []swarm.AssignedService // as the load balancers of this node have them, by id
}

func newPasses() *passes { return &passes{dirty: make(chan struct{}, 1), over: make(chan struct{})} }

// ask returns the number of the pass that will know all that is true now.
func (p *passes) ask() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked++
	poke(p.dirty)
	return p.asked
}

// wait returns when the pass is over, with its error.
func (p *passes) wait(ctx context.Context, pass uint64) error {
	for {
		p.mu.Lock()
		done, err, over := p.done, p.err, p.over
		p.mu.Unlock()
		if done >= pass {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-over:
		}
	}
}

// names reports whether a load balancer of this node may send to the task.
func (p *passes) names(service swarm.ServiceID, task swarm.TaskID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return isBackend(p.services, service, task)
}

func isBackend(services []swarm.AssignedService, service swarm.ServiceID, task swarm.TaskID) bool {
	at, found := findService(services, service)
	return found && slices.ContainsFunc(services[at].Backends, func(b swarm.Backend) bool { return b.Task == task })
}

// findService finds a service in a list that is sorted by id.
func findService(services []swarm.AssignedService, id swarm.ServiceID) (at int, found bool) {
	return slices.BinarySearchFunc(services, id, func(s swarm.AssignedService, id swarm.ServiceID) int {
		return strings.Compare(string(s.ID), string(id))
	})
}

func (p *passes) begin() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked
}

func (p *passes) finish(pass uint64, services []swarm.AssignedService, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.err = pass, err
	if err == nil {
		p.services = services
	}
	close(p.over)
	p.over = make(chan struct{})
}

// keepNetwork sets the network whenever something asks for it, and again while
// it fails.
func (a *Agent) keepNetwork(ctx context.Context) error {
	retry := backoff.Backoff{Base: networkRetryFirst, Limit: networkRetryLast}
	var again <-chan time.Time
	look := time.NewTicker(resolverPollInterval)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.passes.dirty:
		case <-again:
		case <-look.C:
			if !a.routing || !a.upstream.changed() {
				continue
			}
		}

		if err := a.setNetwork(ctx); err != nil && ctx.Err() == nil {
			a.log.Error("failed to configure network; retrying", "err", err)
			again = time.After(retry.Next())
		} else {
			retry.Reset()
			again = a.hostPorts.retryTimer()
		}
	}
}

func (a *Agent) setNetwork(ctx context.Context) error {
	pass := a.passes.begin()
	workers := a.everyone()
	config, index := a.networkConfig(workers)

	reached, err := a.config.Network.Set(ctx, config)
	for _, w := range workers {
		if state, ok := reached.Endpoints[w.id]; ok {
			w.place(state)
		}
	}
	shareNetworks(workers)
	if !slices.Equal(reached.Conflicts, a.conflicts) {
		a.conflicts = reached.Conflicts
		for _, c := range a.conflicts {
			a.log.Warn("cannot publish port on this node", "port", c.Port.Published, "protocol", c.Port.Protocol, "held_by", c.By)
		}
	}
	if !slices.Equal(reached.Keys, a.keys) {
		a.keys = reached.Keys
		poke(a.rekey)
	}
	var routeErr error
	if err == nil { // replicas are within reach before they get requests
		routeErr = a.serveRoutes(ctx, config)
		a.checkHost(config)
	}
	if !slices.Equal(config.Router, a.router.Listeners()) {
		a.passes.ask()
	}
	if a.served.observe(config.Services, err, routeErr, time.Now()) {
		poke(a.rekey)
	}
	err = cmp.Or(err, routeErr)
	a.setFloatingIP(err)
	a.passes.finish(pass, config.Services, err)
	if err != nil {
		return fmt.Errorf("set network for index %d: %w", index, err)
	}
	a.outbox.applied(index)
	return nil
}

// networkConfig is what the network should be now, and the assignment's index
// that it is true for.
func (a *Agent) networkConfig(workers []*worker) (network.Config, uint64) {
	a.mu.Lock()
	held := a.held
	a.mu.Unlock()
	config := network.Config{
		Node:      a.config.Node,
		Nodes:     held.Assignment.Nodes,
		Neighbors: held.Assignment.Neighbors,
		Networks:  held.Assignment.Networks,
		Services:  held.Assignment.Services,
		API:       uint16(a.apiPort.Load()),
		Upstream:  a.config.Upstream,
		Router:    a.router.Listeners(),

		ProbeWireGuard: network.CanEncrypt(),
	}

	away := make(map[swarm.TaskID]bool)
	slices.SortFunc(workers, func(a, b *worker) int { return strings.Compare(string(a.id), string(b.id)) })
	config.Endpoints = make([]network.Endpoint, 0, len(workers)) // by task
	for _, w := range workers {
		w.mu.Lock()
		w.listed = isBackend(held.Assignment.Services, w.task.Service, w.id)
		if w.applied = w.networkInputs(); !w.applied.backend {
			away[w.id] = true
		}
		if endpoint, needed := w.endpointConfig(); needed {
			endpoint.Callers = w.callersIn(held.Assignment.Services)
			config.Endpoints = append(config.Endpoints, endpoint)
			config.Networks = withNetworks(config.Networks, w.networks)
		}
		w.mu.Unlock()
	}
	keepPreviewRequestsLocal(config, held.Assignment)
	reached := make(map[swarm.NodeID]bool, len(config.Nodes)+1)
	for _, node := range config.Nodes {
		reached[node.ID] = true
	}
	reached[""], reached[a.config.Node] = true, true
	config.Services = withoutBackends(config.Services, func(b swarm.Backend) bool { return away[b.Task] || !reached[b.Node] })
	return config, held.Index
}

// networkInputs is everything about a task, apart from the assignment, that the node's
// network depends on. A worker requests a pass whenever it differs from what the last pass
// saw, so no event has to remember to.
type networkInputs struct {
	endpoint  bool // it needs its place on the network
	hostPorts bool // its ports in mode host are published
	backend   bool // the assignment lists it as a backend, and it can take connections
}

// networkInputs must be called with mu held.
func (w *worker) networkInputs() networkInputs {
	inDocker := w.task.GivesPorts || w.task.TakesPorts && w.seen.Last.State != swarm.TaskHealthy
	endpoint := converge.NeedsEndpoint(w.want, w.seen) && (w.spec == nil || !w.spec.HostNet && w.spec.NetworkOf == "")
	return networkInputs{
		endpoint:  endpoint,
		hostPorts: endpoint && w.spec != nil && w.want != nil && w.want.Desired == swarm.DesiredRun && !inDocker,
		backend:   w.listed && converge.Backend(w.want, w.seen),
	}
}

// endpointConfig is the task's place on the network, if it needs one now. The
// caller holds mu.
func (w *worker) endpointConfig() (network.Endpoint, bool) {
	inputs := w.networkInputs()
	if !inputs.endpoint {
		return network.Endpoint{}, false
	}
	endpoint := network.Endpoint{
		Task: w.id, Service: w.task.Service, Slot: w.task.Slot, Addresses: w.task.Addresses, Replica: !w.task.Run,
	}
	if w.spec != nil {
		endpoint.Hostname, endpoint.Hosts, endpoint.DNS = w.spec.Hostname, w.spec.Hosts(), w.spec.DNS
		endpoint.TakesPorts = w.task.TakesPorts
	}
	if inputs.hostPorts {
		endpoint.Ports = w.spec.HostPorts
	}
	return endpoint, true
}

// callersIn says who may connect to the task's container. One on its way out
// has those that it had; while nothing is known of its service, nobody may. The
// caller holds mu.
func (w *worker) callersIn(services []swarm.AssignedService) swarm.Callers {
	if w.spec != nil && w.spec.ForRestore() {
		return swarm.Callers{Limited: true, Unpublished: true}
	}
	if at, found := findService(services, w.task.Service); found {
		w.callers = &services[at].Callers
	}
	if w.callers == nil {
		return swarm.Callers{Limited: true}
	}
	return *w.callers
}

// withNetworks adds the networks that a container on its way out still uses.
func withNetworks(networks, used []swarm.AssignedNetwork) []swarm.AssignedNetwork {
	for _, u := range used {
		at, found := slices.BinarySearchFunc(networks, u.ID, func(n swarm.AssignedNetwork, id swarm.NetworkID) int {
			return strings.Compare(string(n.ID), string(id))
		})
		if !found {
			networks = slices.Insert(slices.Clone(networks), at, u)
		}
	}
	return networks
}

// withoutBackends leaves out the tasks that are gone for this node: those that
// it knows to be away before the managers do, and those on nodes that say of no
// address where they take containers' traffic.
func withoutBackends(services []swarm.AssignedService, gone func(swarm.Backend) bool) []swarm.AssignedService {
	cloned := false
	for i := range services {
		if !slices.ContainsFunc(services[i].Backends, gone) {
			continue
		}
		if !cloned {
			services, cloned = slices.Clone(services), true
		}
		services[i].Backends = slices.DeleteFunc(slices.Clone(services[i].Backends), gone)
	}
	return services
}
