package scheduler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/spread"
	"github.com/gitswarm/gitswarm/swarm"
)

// Replacement describes the tasks that a wanted task takes over from. A replica counts for spread
// once: on the node of its old task until the new one is placed, and on the new node from then on.
// Every placement is therefore a single move, however many replicas are replaced at a time.
type Replacement struct {
	Task swarm.TaskID // holds the replica now; may be empty

	// Superseded are tasks of any replica that are stopping or already have a successor. From this
	// placement on they count for capacity only.
	Superseded []swarm.TaskID

	// Waits is set if Task is stopping, or will be stopped first when its successor gets no node.
	// The successor then gets none rather than one that makes the spread worse.
	Waits bool

	// The remaining fields simulate the course of a rollout.
	After     swarm.TaskID // has stopped by the time of this placement
	FallsBack bool         // Task stops first if its successor gets no node, see Placement.NoRoom
}

// leave takes the leaving tasks out of the cluster. One that a wanted task replaces stays until then,
// so that no other replica takes its place.
func (t *trial) leave(leaving []swarm.TaskID, wanted []Wanted) {
	t.reserved = make(map[swarm.TaskID]bool, len(leaving))
	replaced := make(map[swarm.TaskID]bool)
	for i := range wanted {
		if r := wanted[i].Replaces; r != nil {
			replaced[r.Task] = true
		}
	}
	for _, id := range leaving {
		if replaced[id] {
			t.reserved[id] = true
		} else {
			t.release(id)
			t.setCounted(id, false)
		}
	}
}

// releaseReserved frees the capacity of all leaving tasks, and reports whether there was any.
func (t *trial) releaseReserved() (freed bool) {
	for id := range t.reserved {
		freed = t.release(id) || freed
	}
	t.reserved = nil
	return freed
}

// placeAlone places a task with a search of its own, because capacity may be freed for it.
func (t *trial) placeAlone(w *Wanted) Placement {
	r := cmp.Or(w.Replaces, new(Replacement))
	for _, id := range r.Superseded {
		t.setCounted(id, false)
	}
	t.release(r.After)
	t.setCounted(r.Task, false)
	if t.reserved[r.Task] {
		t.release(r.Task)
	}
	if w.Home != "" || w.Near != "" { // its data matters more than the places of other replicas
		t.releaseReserved()
	}

	s := t.cluster.search(w, t)
	p := s.place(w, t)
	if p.Node == "" && !s.waits && t.releaseReserved() {
		p = t.cluster.search(w, t).place(w, t)
	}
	if p.Node == "" && r.FallsBack && t.release(r.Task) {
		noRoom := p.Reason
		if p = t.cluster.search(w, t).place(w, t); p.Node != "" {
			p.NoRoom = noRoom
		}
	}
	if p.Node == "" {
		t.setCounted(r.Task, true)
	}
	return p
}

// stay chooses between the best node that the search found and the node of the replaced task. A replica
// that has peers moves only if that improves the spread, or if it has no room and an equal node has.
func (s *search) stay(w *Wanted, t *trial, best *nodeUsage) (*nodeUsage, string) {
	old := s.cluster.tasks[w.Replaces.Task]
	if old == nil || old.node == best || !old.node.known || slices.Contains(w.Failing, old.Node) {
		return best, ""
	}
	layout, peers := s.layout()
	order := layout.Compare(&best.node, &old.node.node)
	if peers == 0 || order < 0 {
		return best, ""
	}
	there := s.holding(old.node)
	refused := s.demand.refuses(old.node, there)
	if refused.text == "" {
		return old.node, ""
	}
	if order == 0 || !w.Replaces.Waits {
		return best, ""
	}
	freed, gone := old.node.clone(), make(map[*placed]bool)
	for _, task := range t.changed { // old, and the superseded tasks
		if task.node == old.node && task.uncounted && !task.released && !gone[task] {
			freed.leave(task)
			if gone[task] = true; task.Service == w.Service {
				there--
			}
		}
	}
	if s.demand.refuses(freed, there).text != "" {
		return best, ""
	}
	s.waits = true
	return nil, refused.cause() + " on " + nodeName(old.node.node) + ", and any other node would make the spread worse"
}

// cause returns the refusal of a single node.
func (r refusal) cause() string { return tally{r, 1}.cause() }

// layout returns where the replicas are that the wanted task is kept apart from, and their number.
func (s *search) layout() (layout *spread.Layout, replicas int) {
	services := s.wanted.Peers
	layout = spread.NewLayout(s.wanted.Spread, len(services) > 0)
	if len(services) == 0 {
		services = []swarm.ServiceID{s.wanted.Service}
	}
	for _, service := range services {
		for r, tasks := range s.cluster.services[service] {
			if r.keepsTasks() {
				layout.Add(&r.node, tasks)
				replicas += tasks
			}
		}
	}
	return layout, replicas
}
