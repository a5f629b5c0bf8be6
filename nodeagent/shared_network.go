package nodeagent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// shareNetworks finds the namespace owner for each task that shares another service's network, PID
// or IPC namespace. The owner is the running replica of the other service that has the same slot
// (replica number) as the task.
func shareNetworks(workers []*worker) {
	for _, w := range workers {
		owner, slot := w.sharesWith()
		if owner == "" {
			continue
		}
		var endpoint network.EndpointState
		var ownerTask swarm.TaskID
		for _, other := range workers {
			if found, runs := other.sharedNetwork(owner, slot); runs {
				endpoint, ownerTask = found, other.id
			}
		}
		w.share(endpoint, ownerTask)
	}
}

// awaitNamespaceOwner blocks while the task that owns w's shared namespaces is restarting. The
// managers normally start the owner first, but after a reboot all of a node's tasks start at once.
func (w *worker) awaitNamespaceOwner(ctx context.Context) {
	owner, slot := w.sharesWith()
	reviving := func(other *worker) bool {
		other.mu.Lock()
		defer other.mu.Unlock()
		wanted := other.want != nil && other.want.Desired == swarm.DesiredRun
		return other.task.Service == owner && other.task.Slot == slot && wanted && other.seen.Again && !other.seen.Over()
	}
	for owner != "" && slices.ContainsFunc(w.agent.everyone(), reviving) {
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

// sharesWith identifies the replica whose network, PID or IPC namespace the task shares. It returns
// the replica's service and slot (replica number).
func (w *worker) sharesWith() (owner swarm.ServiceID, slot int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.spec == nil || w.spec.Beside() == "" {
		return "", 0
	}
	return swarm.NewServiceID(w.task.Service.Stack(), w.spec.Beside()), w.task.Slot
}

func (w *worker) sharedNetwork(service swarm.ServiceID, slot int) (network.EndpointState, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	replica := w.task.Service == service && w.task.Slot == slot && !w.task.Run
	return w.endpoint, replica && w.seen.Container == converge.Running && (w.endpoint.NetNS != "" || w.spec != nil && w.spec.HostNet)
}

// share records the task that owns the shared namespaces, and its network endpoint. A running
// container cannot change namespaces, so it is stopped if the owner exits or is replaced.
func (w *worker) share(endpoint network.EndpointState, ownerTask swarm.TaskID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	gone := ownerTask == "" || w.beside != "" && w.beside != ownerTask
	if w.spec.NetworkOf != "" {
		gone = gone || endpoint.NetNS == "" || w.endpoint.NetNS != "" && w.endpoint.NetNS != endpoint.NetNS
	}
	if w.seen.Container == converge.Running && gone {
		w.seen.Cut = true
		w.notify()
		return
	}
	if w.beside = ownerTask; w.spec.NetworkOf != "" {
		w.endpoint = endpoint
	}
}

// hostnameOf returns the hostname in the /etc/hosts of a task on this node.
func (a *Agent) hostnameOf(id swarm.TaskID) string {
	var configured string
	for _, w := range a.everyone() {
		w.mu.Lock()
		if w.id == id && w.spec != nil {
			configured = w.spec.Hostname
		}
		w.mu.Unlock()
	}
	return cmp.Or(configured, id.Hostname())
}
