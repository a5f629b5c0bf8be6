package operations

import (
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// workers returns the nodes that are up and not managers.
func (w *world) workers() []string { return w.nodes[w.managers:] }

func without(list []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(other string) bool { return other == name })
}

// powerOff takes a worker's power without warning. It keeps its disk.
func (w *world) powerOff(node string) {
	if !slices.Contains(w.workers(), node) {
		return
	}
	w.visitor.leave()
	w.cluster.powerOff(node)
	w.nodes, w.down = without(w.nodes, node), append(w.down, node)
	w.running = slices.DeleteFunc(slices.Clone(w.running), func(k container) bool { return k.node == node })
	w.survey()
	for files, h := range w.data.histories {
		if h.node != node {
			continue
		}
		if h.stranded = append(h.stranded, node); !strings.HasPrefix(files, "/") && w.failsOver(files) {
			// A sync that was committed just now may still bring the copy up to date.
			copies := slices.Concat(w.data.copies[files].ofKind(standby), w.unchanged(files))
			w.data.permitted[files] = expectation{"copy of failover", "an automatic failover uses the standby copy", copies}
		}
	}
	w.losses[node]++
	w.counts["nodes that lost power"]++
	w.awaitNode(node, swarm.NodeDown)
}

// reboot takes a worker's power, and returns it before the managers give the node up.
func (w *world) reboot(node string) {
	if !slices.Contains(w.workers(), node) {
		return
	}
	w.visitor.leave()
	w.cluster.powerOff(node)
	time.Sleep(time.Second)
	w.cluster.powerOn(node)
	time.Sleep(w.pace.degraded)
	w.losses[node]++
	w.counts["nodes that rebooted"]++
	w.awaitNode(node, swarm.NodeReady)
}

// failsOver reports whether a commit has given automatic failover to a database that wrote to the files.
func (w *world) failsOver(files string) bool {
	for _, commit := range w.commits {
		for _, s := range commit.services() {
			wrote := func(state []string) bool {
				return slices.ContainsFunc(state, func(row string) bool {
					return strings.TrimSuffix(w.data.authors[row].env["IDENTITY"], stagingSuffix) == s["id"]
				})
			}
			if s.has("failover") && slices.ContainsFunc(w.data.histories[files].states, wrote) {
				return true
			}
		}
	}
	return false
}

// powerOn boots a node that lost its power, unless it was removed since. Without a name, it boots the first one.
func (w *world) powerOn(node string) {
	if node == "" && len(w.down) > 0 {
		node = w.down[0]
	}
	if !slices.Contains(w.down, node) {
		return
	}
	w.cluster.powerOn(node)
	w.nodes, w.down = append(w.nodes, node), without(w.down, node)
	slices.Sort(w.workers())
	for _, h := range w.data.histories {
		h.stranded = without(h.stranded, node)
	}
	w.counts["nodes that returned"]++
	w.awaitNode(node, swarm.NodeReady)
}

// returnBlamedNode boots a node that a failed command has named as the reason. That is no remedy for a command
// that recovers data, which is suggested because the node is gone, unless the suggestion said so.
func (w *world) returnBlamedNode(c, suggestedBy *command) bool {
	at := slices.IndexFunc(w.down, func(node string) bool { return names(c.stderr, node) })
	if at < 0 || dataCommands[c.name] != nil && !strings.Contains(suggestedBy.text(), "once "+w.down[at]+" is back") {
		return false
	}
	w.logf("  power-on %s", w.down[at])
	w.label = "power-on"
	w.counts["suggestions repeated after a node returned"]++
	w.powerOn(w.down[at])
	return true
}

// awaitNode ends a step once the managers have noticed a node's state.
func (w *world) awaitNode(node string, state swarm.NodeState) {
	for began := time.Now(); ; time.Sleep(w.pace.poll) {
		var nodes []api.Node
		w.get("/v1/nodes", &nodes)
		if slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Hostname == node && n.State == string(state) }) {
			break
		}
		if time.Since(began) > 3*w.pace.busy {
			w.fail("status", "%s is not shown as %s", node, state)
			break
		}
	}
	w.settle()
	w.check(nil)
}

// lacksData reports whether a stack mounts a volume that was on a removed node, and has not been recovered.
func (w *world) lacksData(stack string) bool {
	return slices.ContainsFunc(w.volumeList(), func(v api.Volume) bool {
		mounts := func(service string) bool {
			return stackOf(service) == stack || !strings.Contains(service, "/") && stackOf(v.ID) == stack
		}
		return v.Hostname == removal.Hostname && v.Dropped == nil && slices.ContainsFunc(v.Services, mounts)
	})
}
