package operations

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// peerSet is containers that should run apart: the members of a quorum group, or else the replicas of a service.
type peerSet []container

func (p peerSet) stack() string { return p[0].stack() }

func (p peerSet) String() string {
	var list []string
	for _, c := range p {
		list = append(list, c.replica()+" on "+c.node)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// constraints summarizes what limits the placement of the containers, and their number.
func (p peerSet) constraints() (list []string) {
	for _, c := range p {
		list = append(list, fmt.Sprint(c.service(), c.volume, c.env["SHARED"], c.env["ZONES"]))
	}
	slices.Sort(list)
	return list
}

// peers returns the sets of peers by the name of their group or service.
func (o observation) peers() map[string]peerSet {
	sets := map[string]peerSet{}
	for _, c := range o.running {
		name := cmp.Or(c.group(), c.service())
		sets[name] = append(sets[name], c)
	}
	return sets
}

// pairs counts the pairs of peers that share a zone, if zones matter to them, and those that share a node.
func (w *world) pairs(p peerSet) (inZone, onNode int) {
	for i, a := range p {
		for _, b := range p[:i] {
			if (a.env["ZONES"] != "" || a.group() != "") && w.zones[a.node] == w.zones[b.node] {
				inZone++
			}
			if a.node == b.node {
				onNode++
			}
		}
	}
	return inZone, onNode
}

// isWorse reports whether a is less spread than b. Zones come before nodes.
func (w *world) isWorse(a, b peerSet) bool {
	zoneA, nodeA := w.pairs(a)
	zoneB, nodeB := w.pairs(b)
	return cmp.Or(zoneA-zoneB, nodeA-nodeB) > 0
}

// checkSpread verifies that a step has left no peers closer together, unless it was about nodes or
// volumes, or changed where the peers may run.
func (w *world) checkSpread() {
	verb, _, _ := strings.Cut(w.label, " ")
	moves := slices.Contains([]string{"node", "volume", "backup", "leave", "restart-daemon", "reboot"}, verb) || w.overlap != nil && w.overlap.is("node drain")
	before, now := w.before.peers(), w.peers()
	for _, name := range sortedKeys(before) {
		was, is := before[name], now[name]
		if len(was) < 2 {
			continue
		}
		active := w.activeNodes()
		evicted := slices.ContainsFunc(was, func(c container) bool { return !slices.Contains(active, c.node) })
		if !w.applies("spread", skipIf(moves, "the step is about nodes or volumes"),
			w.before.skipUnlessAtRest(was.stack()), w.skipUnlessAtRest(was.stack()), skipIf(evicted, "a node is drained or paused"),
			skipIf(!slices.Equal(was.constraints(), is.constraints()), "the replicas or their constraints changed")) {
			continue
		}
		if !slices.Equal(w.before.ids(was[0].service()), w.ids(was[0].service())) {
			w.counts["updates with their spread compared"]++
		}
		if w.isWorse(is, was) {
			w.fail("spread", "%s became %s (zones: %v)", was, is, w.zones)
		}
	}
}

func (w *world) activeNodes() (names []string) {
	var nodes []api.Node
	w.get("/v1/nodes", &nodes)
	for _, n := range nodes {
		if n.Availability == "active" && slices.Contains(w.nodes, n.Hostname) {
			names = append(names, n.Hostname)
		}
	}
	return names
}

// crowded returns the sets in which a peer shares its node, and could move to one that has none of them.
func (w *world) crowded() (sets []peerSet) {
	all, active := w.peers(), w.activeNodes()
	for _, name := range sortedKeys(all) {
		set := all[name]
		tied := func(c container) bool { return c.env["SHARED"] != "" || strings.HasPrefix(c.volume, "/") }
		if !slices.ContainsFunc(set, tied) && w.hasSource(set.stack()) && w.canSeparate(set, active) {
			sets = append(sets, set)
		}
	}
	return sets
}

func (w *world) canSeparate(set peerSet, nodes []string) bool {
	_, shared := w.pairs(set)
	for i := range set {
		for _, node := range nodes {
			moved := slices.Clone(set)
			moved[i].node = node
			isFree := !slices.ContainsFunc(set, func(c container) bool { return c.node == node })
			if _, remaining := w.pairs(moved); isFree && remaining < shared && w.isWorse(set, moved) {
				return true
			}
		}
	}
	return false
}

// separationDelay returns how long a node must have been stable before replicas move to it. Each loss of a node
// after its first doubles that.
func (w *world) separationDelay() time.Duration {
	losses := 1
	for _, n := range w.losses {
		losses = max(losses, n)
	}
	return 10 * time.Second << (losses - 1)
}

// maySeparate reports whether stateless replicas may still move by themselves.
func (w *world) maySeparate() bool {
	for _, set := range w.peers() {
		for i, c := range set {
			for _, node := range w.nodes {
				moved := slices.Clone(set)
				if moved[i].node = node; c.dir == "" && w.isWorse(set, moved) {
					return true
				}
			}
		}
	}
	return false
}

// separate verifies that peers that share a node in a healthy cluster separate: by themselves if they
// have no data, and otherwise with the commands that status suggests.
func (w *world) separate() {
	if !w.cluster.hasFeature("quorum") {
		return
	}
	for sets := w.crowded(); len(sets) > 0 && !w.done(); sets = w.crowded() {
		set := sets[0]
		name := cmp.Or(set[0].group(), set[0].service())
		improved := func() bool { return len(w.peers()[name]) == len(set) && w.isWorse(set, w.peers()[name]) }
		losesQuorum := set[0].group() != "" && len(set) < 3 // while a member moves, so only a command may do that
		if losesQuorum || slices.ContainsFunc(set, func(c container) bool { return c.dir != "" }) {
			for range len(w.status.Problems) + len(w.running) { // other warnings may come first, one for each member
				if !improved() {
					w.follow(set.stack())
				}
			}
			w.counts["separations by a suggested command"]++
		}
		if w.label = "recover"; !w.eventually(improved) {
			w.fail("suggestion", "%s stay together although a node is free, and status suggests:\n%s", set, w.suggestions())
			return
		}
	}
}

// checkPrediction verifies that plan --without names each service that runs only on that node.
func (w *world) checkPrediction(c *command) {
	node := c.flag("--without")
	if !slices.Contains(w.nodes, node) {
		return
	}
	for _, k := range w.running {
		elsewhere := slices.ContainsFunc(w.of(k.service()), func(other container) bool { return other.node != node })
		if !elsewhere && w.applies("plan of a lost node", w.skipUnlessAtRest(k.stack())) && !strings.Contains(c.stdout, k.service()) {
			w.fail("plan of a lost node", "%s runs only on %s, but the plan does not name it: %s", k.service(), node, c.text())
			return
		}
	}
}
