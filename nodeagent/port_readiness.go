package nodeagent

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/network/listening"
	"github.com/gitswarm/gitswarm/swarm"
)

// listenTimeout is how long a container without a health check has to start listening. After that
// it is considered healthy anyway, because some services publish ports that they never listen on.
const listenTimeout = 10 * time.Second

// portCheck is a readiness check that waits for a container to listen on its ports. The container
// receives no connections until the check passes.
type portCheck struct {
	ports []swarm.Port
	all   bool // require every port, with no timeout; otherwise any one port is enough
}

// portCheck returns the task's readiness check. If a container has no health check, an open port is
// the only sign that it is ready. Connections sent before then would be refused. The returned check
// is empty if the task has no published ports or HTTP routes.
func (w *worker) portCheck() (o portCheck) {
	w.agent.mu.Lock()
	services := w.agent.held.Assignment.Services
	w.agent.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.task.Run || w.task.Job || w.spec == nil || w.spec.Health != nil || w.endpoint.NetNS == "" {
		return o
	}
	o.all = w.task.TakesPorts // Docker keeps serving the ports until the check passes
	o.ports = slices.Clone(w.spec.HostPorts)
	if at, found := findService(services, w.task.Service); found {
		o.ports = append(o.ports, services[at].Ports...)
		for _, route := range services[at].Routes {
			o.ports = append(o.ports, swarm.Port{Target: route.Port})
		}
	}
	o.ports = slices.DeleteFunc(o.ports, func(p swarm.Port) bool { return p.Protocol == swarm.SCTP || p.Target == 0 })
	return o
}

func (o portCheck) pendingMessage() string {
	switch {
	case len(o.ports) == 0:
		return ""
	case o.all:
		return fmt.Sprintf("is not listening on port %d yet, which Docker still publishes", o.ports[0].Target)
	}
	return fmt.Sprintf("is not listening on port %d yet", o.ports[0].Target)
}

// awaitListening polls with increasing intervals until the container listens on its ports.
func (w *worker) awaitListening(o portCheck) {
	for began := time.Now(); ; {
		w.mu.Lock()
		running, waiting, netns := w.seen.Container == converge.Running, w.seen.Silent != "", w.endpoint.NetNS
		w.mu.Unlock()
		if !running {
			return
		}
		sockets, err := listening.Ports(netns)
		waited := time.Since(began)
		switch {
		case err == nil && o.passes(sockets), err != nil && !o.all: // assume ready if the sockets cannot be listed
			w.endListenWait("")
			return
		case waiting && !o.all && waited > listenTimeout:
			w.endListenWait(fmt.Sprintf("did not listen on port %d within %s", o.ports[0].Target, listenTimeout))
		}
		if sleep.For(w.life, max(startPollInterval, waited/20)) != nil {
			return
		}
	}
}

// endListenWait ends the wait for the container to listen. The reason is empty on success.
func (w *worker) endListenWait(reason string) {
	w.mu.Lock()
	w.seen.Silent, w.seen.Unheard = "", reason
	w.mu.Unlock()
	poke(w.wake)
}

// passes reports whether the listening sockets satisfy the check. It compares them with the target
// ports inside the container, not the published ports. Sockets on a loopback address do not count.
func (o portCheck) passes(sockets []swarm.Port) bool {
	isListening := func(p swarm.Port) bool {
		return slices.ContainsFunc(sockets, func(h swarm.Port) bool {
			return h.Published == p.Target && h.Protocol == cmp.Or(p.Protocol, swarm.TCP) && !strings.HasPrefix(h.Address, "127.")
		})
	}
	if o.all {
		return !slices.ContainsFunc(o.ports, func(p swarm.Port) bool { return !isListening(p) })
	}
	return slices.ContainsFunc(o.ports, isListening)
}
