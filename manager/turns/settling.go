package turns

import (
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// settleTime is how long a node must take tasks before replicas move to it without a request.
	settleTime = 10 * time.Second

	// A node flaps if it was lost more than toleratedLosses times within flapWindow. Each further loss
	// doubles its settleTime, up to flapWindow.
	toleratedLosses = 1
	flapWindow      = 10 * time.Minute
)

// settling tracks the nodes that have only just begun to take tasks. A new leader starts over.
type settling struct {
	until   map[swarm.NodeID]time.Time
	losses  map[swarm.NodeID][]time.Time // within flapWindow of the last one
	sharing stackSet                     // stacks whose replicas may separate
}

// Settling returns when each node that recently began to take tasks counts as stable. The caller must
// not modify the map, or use it after the next call of Next.
func (t *Queue) Settling() map[swarm.NodeID]time.Time { return t.settling.until }

// NoteSharing records whether a stack must be reconciled when a node becomes stable. No other change
// of a node requeues it for that.
func (t *Queue) NoteSharing(name swarm.StackName, shares bool) { t.settling.sharing.put(name, shares) }

// noteNode records a change of a node's record. A change of labels counts as an arrival, because
// the node may have entered a zone or begun to meet a constraint.
func (t *Queue) noteNode(prev, node swarm.Node, now time.Time) {
	s := &t.settling
	if node.ID == "" {
		delete(s.until, prev.ID)
		delete(s.losses, prev.ID)
		return
	}
	recent := func() []time.Time {
		return slices.DeleteFunc(slices.Clone(s.losses[node.ID]), func(at time.Time) bool { return now.Sub(at) > flapWindow })
	}
	if node.State == swarm.NodeDown && prev.State == swarm.NodeReady {
		s.losses[node.ID] = append(recent(), now)
	}
	same := prev.Takes() && prev.Role == node.Role && maps.Equal(prev.Labels, node.Labels) && maps.Equal(prev.Description.Labels, node.Description.Labels)
	if same || !node.Takes() {
		return
	}
	doublings := min(max(len(recent())-toleratedLosses, 0), 10)
	s.until[node.ID] = now.Add(min(settleTime<<doublings, flapWindow))
	for name := range s.sharing {
		t.Deadlines.SetIfEarlier(name, s.until[node.ID])
	}
}
