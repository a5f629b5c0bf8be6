package scheduler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// search places tasks that ask for the same, one after the other. It lives for
// one call of Place, in which nodes only fill up: one that refused once is
// not asked again.
type search struct {
	cluster *Cluster
	asked   *Wanted // the first of them, as the caller wrote it
	wanted  *Wanted // the same, with what tasks before it in this call brought
	demand  demand
	begun   bool
	areas   []ranks    // still to be searched: nodes where the service does well, then those where it keeps failing
	area    *openNodes // that is searched; nil before the first, and behind the last
	why     string     // why no node fits, once that is so
	waits   bool       // the task got no node although one fits, see Replacement.Waits
}

func (c *Cluster) search(w *Wanted, t *trial) *search {
	s := &search{cluster: c, asked: w, wanted: w}
	if made := t.made(w); len(made) > 0 {
		follows := *w
		follows.Volumes = slices.Concat(w.Volumes, made)
		s.wanted = &follows
	}
	s.demand = newDemand(s.wanted)
	return s
}

// follows reports whether the search is bound to new volumes of other tasks, which differ by replica.
func (s *search) follows() bool { return s.wanted != s.asked }

// place answers on one task, and takes what it gives.
func (s *search) place(w *Wanted, t *trial) Placement {
	if w.Blocked != "" {
		return cannotStart(w, w.Blocked)
	}
	r, why := s.pick(w, t)
	if r == nil {
		if lost := s.lost(); lost != "" {
			return cannotStart(w, lost)
		}
		reason := why
		if bound := s.cluster.usage[w.Node]; w.Node != "" && bound != nil && bound.known {
			reason += " on 1 node, the only one it can run on"
		}
		return Placement{Task: w.Task, Why: "no suitable node for " + taskName(w) + ": " + reason, Reason: reason, Cause: why}
	}

	task := &placed{Occupant: Occupant{Task: w.Task, Service: w.Service, Node: r.node.ID}, node: r}
	given := r.allocate(w.Reservations.Generic)
	if w.Reservations.NanoCPUs > 0 || w.Reservations.Memory > 0 || len(given) > 0 || len(w.HostPorts) > 0 {
		task.Claims = &swarm.Claims{Resources: w.Reservations, Ports: w.HostPorts}
		task.Claims.Resources.Generic = given
	}
	t.take(task)
	t.noteGroups(w, r.node.ID)
	for _, id := range w.NewVolumes {
		t.volumes = append(t.volumes, newVolume{swarm.KeptVolume{ID: id, Node: r.node.ID}, w.Service, w.Slot})
	}
	return Placement{Task: w.Task, Node: r.node.ID, Generic: given}
}

func cannotStart(w *Wanted, reason string) Placement {
	return Placement{Task: w.Task, Why: taskName(w) + " cannot start: " + reason, Reason: reason, Cause: reason}
}

// pick returns the best node for the task, or why there is none.
func (s *search) pick(w *Wanted, t *trial) (*nodeUsage, string) {
	if w.Node != "" {
		return s.boundNode(w)
	}
	if node := t.near[w.Near]; w.Home == "" && node != "" {
		near := *w
		near.Home = node
		w = &near
		if r := s.cluster.usage[node]; w.NearOnly {
			if refused := s.demand.refuses(r, s.holding(r)); refused.text != "" {
				return nil, tally{refused, 1}.String() + ", which has the host directory that it shares"
			}
		}
	}
	if w.Home != "" {
		if r, why := s.home(w); r != nil || why != "" {
			return r, why
		}
	}
	r := s.next()
	switch {
	case r == nil:
		return nil, s.why
	case w.Replaces != nil:
		return s.stay(w, t, r)
	}
	return r, ""
}

// next returns the best node that takes one more task. If there is none, it sets why.
func (s *search) next() *nodeUsage {
	if !s.begun {
		s.begin()
	}
	if len(s.wanted.Peers) > 0 {
		if r := s.member(); r != nil {
			return r
		}
		s.areas = nil
	}
	for s.why == "" {
		if s.area != nil {
			if r := s.area.next(); r != nil {
				return r
			}
		}
		if len(s.areas) == 0 {
			s.why = s.explain()
			break
		}
		s.area, s.areas = newOpenNodes(s, s.areas[0]), s.areas[1:]
	}
	return nil
}

// holding returns the number of the service's tasks that count towards MaxPerNode on a node.
func (s *search) holding(r *nodeUsage) int {
	if s.wanted.MaxPerNode == 0 {
		return 0
	}
	return s.cluster.services[s.wanted.Service][r] + s.cluster.surplus[serviceOnNode{s.wanted.Service, r}]
}

// boundNode returns the node of a task that can be on no other.
func (s *search) boundNode(w *Wanted) (*nodeUsage, string) {
	r := s.cluster.usage[w.Node]
	if r == nil || !r.known {
		return nil, "node " + string(w.Node) + " has left the cluster"
	}
	if why := s.demand.refuses(r, s.holding(r)); why.text != "" {
		return nil, why.cause()
	}
	return r, ""
}

// begin splits the nodes that suit the tasks.
func (s *search) begin() {
	suited := s.pinned(s.cluster.match(s.demand))
	s.begun, s.areas = true, append(s.areas, suited)
	if len(s.wanted.Failing) == 0 {
		return
	}
	failing := newRanks(len(s.cluster.order))
	for _, id := range s.wanted.Failing {
		if r := s.cluster.usage[id]; r != nil && r.known && suited.has(r.rank) {
			failing.add(r.rank)
			suited.drop(r.rank)
		}
	}
	s.areas = append(s.areas, failing)
}

// pinned returns, of some nodes, those that the task's volumes let it have.
func (s *search) pinned(nodes ranks) ranks {
	left := slices.Clone(nodes)
	if len(s.wanted.Volumes) == 0 && len(s.wanted.Dropped) == 0 {
		return left
	}
	for rank, r := range s.cluster.order {
		if left.has(rank) && s.demand.volumeElsewhere(r).text != "" {
			left.drop(rank)
		}
	}
	return left
}

// match returns the nodes that take new tasks and are what the tasks ask for.
func (c *Cluster) match(d demand) ranks {
	key := make([]byte, 0, 128) // on the stack
	for _, texts := range [][]string{d.Constraints, d.Platforms} {
		for _, text := range texts {
			key = append(append(key, text...), 0)
		}
		key = append(key, 1)
	}
	if found := c.matches[string(key)]; found != nil {
		return found
	}
	found := newRanks(len(c.order))
	for rank, r := range c.order {
		if d.unsuited(r).text == "" {
			found.add(rank)
		}
	}
	if len(c.matches) >= matchesKept {
		clear(c.matches)
	}
	c.matches[string(key)] = found
	return found
}

func (s *search) explain() string {
	refusals := make([]refusal, 0, len(s.cluster.order))
	for _, r := range s.cluster.order {
		refusals = append(refusals, s.demand.refuses(r, s.holding(r)))
	}
	return explain(refusals)
}
