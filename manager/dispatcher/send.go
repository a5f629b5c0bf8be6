package dispatcher

import (
	"context"
	"reflect"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// send sends deltas and requests as they come up, and an empty message after each quietTime.
func (d *Dispatcher) send(ctx context.Context, s *session, stream agentStream) error {
	quiet := time.NewTimer(d.quietTime())
	defer quiet.Stop()
	for {
		messages := d.nextMessages(s)
		for _, m := range messages {
			m.Clock = d.leaderClock()
			if err := stream.Send(&m); err != nil {
				return err
			}
		}
		if len(messages) > 0 { // what woke it may concern others alone
			quiet.Reset(d.quietTime())
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.wake:
		case <-quiet.C:
			if err := stream.Send(&wire.FromManager{Clock: d.leaderClock()}); err != nil {
				return err
			}
			quiet.Reset(d.quietTime())
		}
	}
}

// quietTime returns how long a session may go without a message, from now.
func (d *Dispatcher) quietTime() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.alone {
		return sleep.Aligned(aloneInterval(d.settings.heartbeat))
	}
	return d.settings.heartbeat
}

// nextMessages returns what to send now.
func (d *Dispatcher) nextMessages(s *session) []wire.FromManager {
	d.mu.Lock()
	defer d.mu.Unlock()
	var messages []wire.FromManager
	if delta, some := d.delta(s); some {
		messages = append(messages, wire.FromManager{Delta: &delta})
	}
	for i := range s.requests {
		messages = append(messages, wire.FromManager{Open: &s.requests[i]})
	}
	if s.renew || s.managers != nil || s.interval != 0 {
		messages = append(messages, wire.FromManager{Renew: s.renew, Managers: s.managers, Heartbeat: s.interval})
	}
	s.requests, s.renew, s.managers, s.interval = nil, false, nil, 0
	return messages
}

// delta takes the session from what was sent to what is. The caller holds mu.
func (d *Dispatcher) delta(s *session) (wire.Delta, bool) {
	if !s.full && !s.first && !s.stale && len(s.dirty) == 0 {
		return wire.Delta{}, false
	}
	defer s.markSent()
	index := d.view.Index()
	if s.full {
		s.rebuild(&d.stacks)
		s.volumes, s.nodes, s.hosts = volumesToRemoveOn(d.view, s.node), d.nodes, d.hosts
		delta := wire.Everything(index, s.assignment())
		s.held = wire.Held{Index: index, Hash: delta.Hash}
		return delta, true
	}

	old, new := s.change(&d.stacks)
	if s.stale {
		s.volumes.tell(s, &old)
		s.volumes = volumesToRemoveOn(d.view, s.node)
		s.volumes.tell(s, &new)
		if s.nodes != d.nodes {
			step := d.nodes.changeFrom(s.nodes)
			old.Nodes, new.Nodes = s.compatibleNodes(step.old), s.compatibleNodes(step.new)
			s.nodes = d.nodes
		}
		if s.hosts != d.hosts {
			s.hosts.fill(s, &old)
			d.hosts.fill(s, &new)
			s.hosts = d.hosts
		}
	}
	changes, shift := wire.Diff(old, new)
	if changes.Empty() && !s.first {
		s.markSent() // so that appliedIndex is the newest for drains that wait for it
		d.noteProgress()
		return wire.Delta{}, false
	}
	delta := wire.Delta{Index: index, Base: s.held.Index, Changes: changes, Hash: s.held.Hash + shift}
	s.held = wire.Held{Index: index, Hash: delta.Hash}
	return delta, true
}

// markChanged notes that a stack has changed.
func (s *session) markChanged(stack swarm.StackName) {
	if s.dirty == nil {
		s.dirty = make(map[swarm.StackName]bool)
	}
	s.dirty[stack] = true
	s.notify()
}

// change returns the parts of dirty stacks as they were sent and as they are
// now, and remembers the latter.
func (s *session) change(b *stackIndex) (old, new swarm.Assignment) {
	for stack := range s.dirty {
		part := s.partOf(b, stack)
		add(&old, s.parts[stack])
		add(&new, part)
		s.remember(stack, part)
	}
	sortAssignment(&old)
	sortAssignment(&new)
	return old, new
}

func (s *session) remember(stack swarm.StackName, part swarm.Assignment) {
	if reflect.ValueOf(part).IsZero() {
		delete(s.parts, stack)
	} else {
		s.parts[stack] = part
	}
}

// rebuild makes the node's parts from the stacks that it has to know.
func (s *session) rebuild(b *stackIndex) {
	s.parts = make(map[swarm.StackName]swarm.Assignment)
	for stack := range b.stacksFor(s.node) {
		s.remember(stack, s.partOf(b, stack))
	}
}

// assignment puts the parts together.
func (s *session) assignment() swarm.Assignment {
	a := swarm.Assignment{Nodes: s.compatibleNodes(s.nodes.list)}
	s.volumes.tell(s, &a)
	s.hosts.fill(s, &a)
	for _, part := range s.parts {
		add(&a, part)
	}
	sortAssignment(&a)
	return a
}

// markSent notes that all was sent.
func (s *session) markSent() {
	s.full, s.first, s.stale, s.dirty = false, false, false, nil
}

// appliedIndex is the index up to which the agent's node is as it should be, where
// index is that of the dispatcher's view.
func (s *session) appliedIndex(index uint64) uint64 {
	if s.full || s.first || len(s.dirty) > 0 || s.applied < s.held.Index {
		return s.applied
	}
	return index
}
