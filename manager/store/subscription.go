package store

import (
	"maps"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

// Touched is what commands changed.
type Touched struct {
	Everything bool              // nothing may be taken as known: a new subscription, a new leader, a restored snapshot
	Stacks     []swarm.StackName // sorted; those that are gone are among them, and "" stands for the networks of the cluster
	Nodes      []swarm.NodeID    // sorted; those whose tasks or volumes changed are among them
	Written    []swarm.NodeID    // sorted; of Nodes, those that may be others than before themselves
	Sources    []swarm.SourceID  // sorted
	Hosts      bool              // certificates of host names, or what machines answer an authority
	History    bool              // enough changes or audit events were added to archive some
	Index      uint64            // every change up to it was told, now or before; a View may be ahead of it for a moment
	Changed    uint64            // the last of them, at most Index: what came after it changed nothing that is told
}

// Empty reports whether nothing was touched.
func (t Touched) Empty() bool {
	clusterWide := t.Everything || t.Hosts || t.History
	hasObjects := len(t.Stacks) > 0 || len(t.Nodes) > 0 || len(t.Sources) > 0
	return !clusterWide && !hasObjects
}

// marks collects what was touched.
type marks struct {
	everything bool
	stacks     map[swarm.StackName]bool
	nodes      map[swarm.NodeID]bool // true: the node itself was written
	sources    map[swarm.SourceID]bool
	hosts      bool
	history    bool
	index      uint64 // of the command that was applied last
	changed    uint64 // of the last one that touched anything

	// These are set for a single command, and subscriptions do not see them.
	kv          []kvChange
	kvResponses []kv.Response
}

func newMarks() marks {
	return marks{
		stacks:  map[swarm.StackName]bool{},
		nodes:   map[swarm.NodeID]bool{},
		sources: map[swarm.SourceID]bool{},
	}
}

func (m *marks) stack(name swarm.StackName) { m.stacks[name] = true }
func (m *marks) source(id swarm.SourceID)   { m.sources[id] = true }
func (m *marks) written(id swarm.NodeID)    { m.nodes[id] = true }

// node notes that something which a node has was changed.
func (m *marks) node(id swarm.NodeID) {
	if id != "" && !m.nodes[id] {
		m.nodes[id] = false
	}
}

func (m *marks) empty() bool {
	clusterWide := m.everything || m.hosts || m.history
	hasObjects := len(m.stacks) > 0 || len(m.nodes) > 0 || len(m.sources) > 0
	return !clusterWide && !hasObjects
}

func (m *marks) add(other marks) {
	m.everything = m.everything || other.everything
	m.hosts = m.hosts || other.hosts
	m.history = m.history || other.history
	m.index = max(m.index, other.index)
	m.changed = max(m.changed, other.changed)
	maps.Copy(m.stacks, other.stacks)
	for id, written := range other.nodes {
		m.nodes[id] = m.nodes[id] || written
	}
	maps.Copy(m.sources, other.sources)
}

func (m *marks) touched() Touched {
	nodes := slices.Sorted(maps.Keys(m.nodes))
	return Touched{
		Everything: m.everything,
		Stacks:     slices.Sorted(maps.Keys(m.stacks)),
		Nodes:      nodes,
		Written:    slices.DeleteFunc(slices.Clone(nodes), func(id swarm.NodeID) bool { return !m.nodes[id] }),
		Sources:    slices.Sorted(maps.Keys(m.sources)),
		Hosts:      m.hosts,
		History:    m.history,
		Index:      m.index,
		Changed:    m.changed,
	}
}

// Subscription tells one reader what commands touched. It forgets nothing
// that was not taken.
type Subscription struct {
	hub    *hub // hub.mu guards the other fields
	since  marks
	change chan struct{} // closed once since is not empty
}

// Take returns what was touched since the last Take, and a channel that is
// closed when there is more. A View that is taken after it shows at least
// these changes. Conversely, a Take includes every change that an earlier View,
// or an earlier Take of another subscription, has shown. The first Take sets
// Everything.
func (s *Subscription) Take() (Touched, <-chan struct{}) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()

	if s.since.empty() {
		return Touched{Index: s.since.index, Changed: s.since.changed}, s.change
	}
	touched := s.since.touched()
	s.since = newMarks()
	s.since.index, s.since.changed = touched.Index, touched.Changed
	s.change = make(chan struct{})
	return touched, s.change
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	delete(s.hub.subscriptions, s)
}

func (s *Subscription) touch(m marks) {
	if s.since.empty() && !m.empty() {
		close(s.change)
	}
	s.since.add(m)
}

// hub knows the subscriptions.
type hub struct {
	mu            sync.Mutex
	subscriptions map[*Subscription]bool
	kvWatches     map[swarm.StackName]map[*kvWatch]bool
	index         uint64 // of the command that was applied last
	changed       uint64 // of the last one that touched anything
}

func (h *hub) subscribe() *Subscription {
	s := &Subscription{hub: h, since: newMarks(), change: make(chan struct{})}
	h.mu.Lock()
	defer h.mu.Unlock()
	s.touch(marks{everything: true, index: h.index, changed: h.changed})
	if h.subscriptions == nil {
		h.subscriptions = map[*Subscription]bool{}
	}
	h.subscriptions[s] = true
	return s
}

// publish calls commit, which makes the command at index visible to views, and notifies all
// subscriptions, even if the command changed nothing. To Take, both are one atomic step. Otherwise
// a control loop that one subscription wakes could read a cache that another has not updated yet,
// find nothing to do, and never be woken for that change again.
func (h *hub) publish(index uint64, m marks, commit func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	commit()
	h.index = index
	if !m.empty() {
		h.changed = index
	}
	m.index, m.changed = h.index, h.changed
	for s := range h.subscriptions {
		s.touch(m)
	}
	h.wakeKVWatches(m)
}
