package nodeagent

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/network/listening"
	"github.com/gitswarm/gitswarm/swarm"
)

// A node reads a container's listening sockets, without connecting to them. Without a health check, an open port
// is the only sign that the container is ready. With or without one, closed ports are reported, and the reconciler
// decides how long a rollout waits for them.

const (
	// listenTimeout is how long a container has for ports that it need not open. Required ports are reported as
	// closed after this time, so that an ordinary start costs no further Raft entry.
	listenTimeout = 10 * time.Second

	maxListenPoll = 30 * time.Second

	// minPortRange consecutive ports are taken for a range that is opened on demand, as for passive FTP.
	minPortRange = 5
)

// portCheck lists the ports to which a container's clients are sent.
type portCheck struct {
	published, routed []swarm.Port

	all      bool // the container is ready only once every port is open
	optional bool // see swarm.Startup.OptionalPorts
	awaited  bool // see swarm.Startup.AwaitsPorts

	closedBefore []uint16 // see swarm.Startup.ClosedBefore
}

// portCheck returns the check for the task's current ports and routes. It is empty if there are none.
func (w *worker) portCheck() (c portCheck) {
	w.agent.mu.Lock()
	services := w.agent.held.Assignment.Services
	w.agent.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.task.Run || w.task.Job || w.spec == nil || w.endpoint.NetNS == "" {
		return c
	}
	startup := w.task.Startup
	c.all, c.optional = w.task.TakesPorts, startup.OptionalPorts // Docker serves the ports until all are open
	c.awaited, c.closedBefore = startup.AwaitsPorts, startup.ClosedBefore.Ports()
	c.published = slices.Concat(w.spec.HostPorts, startup.Ports)
	routed := startup.RoutePorts
	if at, found := findService(services, w.task.Service); found {
		c.published = append(c.published, services[at].PortsOf(w.id)...)
		routed = slices.Concat(routed, routedPorts(&services[at], w.id))
	}
	if w.spec.Health == nil {
		for _, port := range routed {
			c.routed = append(c.routed, swarm.Port{Target: port})
		}
	}
	c.published = slices.DeleteFunc(c.published, func(p swarm.Port) bool { return p.Protocol == swarm.SCTP || p.Target == 0 })
	return c
}

func routedPorts(service *swarm.AssignedService, task swarm.TaskID) (ports []uint16) {
	own, _ := service.BackendOf(task) // a task of an older revision keeps its ports
	for _, route := range service.Routes {
		if port := own.PortOf(route).Port; port != 0 {
			ports = append(ports, port)
		}
	}
	return ports
}

func (c portCheck) ports() []swarm.Port { return slices.Concat(c.published, c.routed) }

// recheckPorts wakes the workers of services whose ports or routes may have changed. The caller holds mu.
func (a *Agent) recheckPorts(changed []swarm.AssignedService) {
	exposed := make(map[swarm.ServiceID]bool)
	for i := range changed {
		if len(changed[i].Ports) > 0 || len(changed[i].Routes) > 0 {
			exposed[changed[i].ID] = true
		}
	}
	if len(exposed) == 0 {
		return
	}
	for i := range a.held.Assignment.Tasks {
		if task := &a.held.Assignment.Tasks[i]; exposed[task.Service] && a.workers[task.ID] != nil {
			poke(a.workers[task.ID].wake)
		}
	}
}

// checkPorts updates what is known about a running container's ports. It returns when to look again, or nil.
func (w *worker) checkPorts() <-chan time.Time {
	w.mu.Lock()
	seen, netns, stays := w.seen, w.endpoint.NetNS, w.want != nil && w.want.Desired <= swarm.DesiredRun
	known := seen.Fetched && w.spec != nil && (netns != "" || w.spec.HostNet) // an adopted container is not at first
	w.mu.Unlock()
	if seen.Container != converge.Running || !stays || !known {
		return nil
	}
	check := w.portCheck()
	ports := check.ports()
	if slices.Equal(ports, w.openPorts) && seen.Silent == "" && seen.Unheard == "" && seen.Closed.None() {
		return nil
	}

	var found portState // a container whose sockets cannot be listed is assumed to be ready
	age := time.Since(seen.Started)
	if len(ports) > 0 {
		if sockets, err := listening.Ports(netns); err == nil {
			starting := seen.Last.State < swarm.TaskHealthy || seen.Last.Unready
			found = check.state(sockets, seen.Check == nil, starting && seen.Unheard == "", age)
		}
	}
	w.mu.Lock()
	w.seen.Silent, w.seen.Unheard, w.seen.Closed = found.silent, found.unheard, found.closed
	w.mu.Unlock()

	if w.openPorts = nil; found == (portState{}) {
		w.openPorts = ports
		return nil
	}
	if seen.Check != nil && !seen.Health.Passed { // each probe wakes the worker
		return nil
	}
	return time.After(min(max(startPollInterval, age/20), maxListenPoll))
}

// portState has the fields of converge.Observed that describe ports. It is zero if there is nothing to wait for.
type portState struct {
	silent, unheard string
	closed          swarm.ClosedPorts
}

// state judges the sockets of a container of the given age. Only one without a health check waits for them.
func (c portCheck) state(sockets []swarm.Port, unchecked, mayWait bool, age time.Duration) portState {
	ports, waits := c.ports(), unchecked && mayWait
	isOpen := func(p swarm.Port) bool { return listens(sockets, p, false) }
	if at := slices.IndexFunc(ports, func(p swarm.Port) bool { return !isOpen(p) }); waits && c.all && at >= 0 {
		return portState{silent: fmt.Sprintf("is not listening on port %d yet, which Docker still publishes", ports[at].Target)}
	}

	required := c.required(ports)
	allClosed := len(required) > 0 && !slices.ContainsFunc(required, func(p swarm.Port) bool { return c.serves(sockets, p) })
	timedOut := func() string {
		return fmt.Sprintf("did not listen on port %d within %s", ports[0].Target, listenTimeout)
	}
	openedBefore := func(p swarm.Port) bool { return !slices.Contains(c.closedBefore, p.Target) }
	mustListen := c.awaited && slices.ContainsFunc(required, openedBefore)
	waitIsOver := unchecked && (!waits || age > listenTimeout)
	switch {
	case allClosed && waitIsOver && !mustListen:
		return portState{unheard: timedOut(), closed: c.closed(sockets, required)}
	case allClosed && waits:
		closed := c.closed(sockets, required)
		state := portState{silent: closed.String()}
		if closed.Loopback == "" {
			state.silent += " yet"
		}
		if age > listenTimeout {
			state.closed = closed
		}
		return state
	case len(required) > 0: // requests check the routes of a container that is ready
		return portState{closed: c.closed(sockets, c.required(c.published))}
	case !unchecked || slices.ContainsFunc(ports, isOpen):
		return portState{}
	case waits && age <= listenTimeout:
		return portState{silent: fmt.Sprintf("is not listening on port %d yet", ports[0].Target)}
	}
	return portState{unheard: timedOut()}
}

// required returns the ports that a working container must open. A UDP socket may be opened only when it is needed.
func (c portCheck) required(ports []swarm.Port) []swarm.Port {
	targets := make(map[int]bool)
	for _, p := range c.published {
		targets[int(p.Target)] = true
	}
	inRange := func(port int) bool {
		length := 1
		for _, step := range []int{-1, 1} {
			for next := port + step; targets[next] && length < minPortRange; next += step {
				length++
			}
		}
		return length >= minPortRange
	}
	return slices.DeleteFunc(slices.Clone(ports), func(p swarm.Port) bool {
		return c.optional || p.Protocol == swarm.UDP || inRange(int(p.Target))
	})
}

// serves reports whether a TCP port is open. Files often publish both protocols for a server that uses only UDP.
func (c portCheck) serves(sockets []swarm.Port, port swarm.Port) bool {
	return listens(sockets, port, false) || slices.ContainsFunc(c.published, func(p swarm.Port) bool {
		return p.Protocol == swarm.UDP && p.Target == port.Target && listens(sockets, p, false)
	})
}

func (c portCheck) closed(sockets, ports []swarm.Port) swarm.ClosedPorts {
	var unused, loopback []uint16
	for _, port := range ports {
		switch {
		case c.serves(sockets, port):
		case listens(sockets, port, true):
			loopback = append(loopback, port.Target)
		default:
			unused = append(unused, port.Target)
		}
	}
	return swarm.ClosedPorts{Unused: swarm.NewPortSet(unused), Loopback: swarm.NewPortSet(loopback)}
}

// listens reports whether a socket has a port's target, either on a loopback address or on any other.
func listens(sockets []swarm.Port, port swarm.Port, loopback bool) bool {
	return slices.ContainsFunc(sockets, func(socket swarm.Port) bool {
		address, _ := netip.ParseAddr(socket.Address) // empty for all addresses
		return socket.Published == port.Target && socket.Protocol == cmp.Or(port.Protocol, swarm.TCP) && address.IsLoopback() == loopback
	})
}
