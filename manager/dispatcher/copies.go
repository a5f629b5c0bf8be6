package dispatcher

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

var errTaken = errors.New("another host has connected with this node's identity: reconnect to verify which one is genuine")

// firstAsked is an instance that asked to be a node, and when this manager heard it first.
type firstAsked struct {
	instance string
	since    time.Time
	holder   string // the node's instance then: another one needs time to say that it is there
}

// awaitVerdict returns what the state has to learn with a machine that is a node, once
// that is sure. Error: wire.ErrCopy.
func (a *admission) awaitVerdict(ctx context.Context, id swarm.NodeID, machine swarm.NodeDescription) (swarm.Node, error) {
	for {
		node, _ := a.store.View().Node(id)
		who := claim{machine: machine, local: id == a.local, waited: a.asked(id, machine.Instance, node.Description.Instance)}
		said, learn := evaluateClaim(node, who, 2*silenceLimit(a.heartbeat()), time.Now())
		if said == admitted {
			return learn, nil
		}
		if err := a.record(ctx, id, learn); err != nil {
			return learn, err
		}
		if said == refused {
			return learn, wire.ErrCopy
		}
		a.noteAsked(id, machine.Instance, node.Description.Instance)
		if err := sleep.For(ctx, a.heartbeat()/8); err != nil {
			return learn, err
		}
	}
}

// asked is for how long an instance has asked this manager for the node that holder is.
func (a *admission) asked(id swarm.NodeID, instance, holder string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if first := a.firstClaims[id]; first.instance == instance && first.holder == holder {
		return time.Since(first.since)
	}
	return 0
}

func (a *admission) noteAsked(id swarm.NodeID, instance, holder string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if first := a.firstClaims[id]; first.instance != instance || first.holder != holder {
		a.firstClaims[id] = firstAsked{instance, time.Now(), holder}
	}
}

// record writes what was decided on a node's machines into the state.
func (a *admission) record(ctx context.Context, id swarm.NodeID, news swarm.Node) error {
	if reflect.ValueOf(news).IsZero() {
		return nil
	}
	if c := news.Copy; c.Instance != "" {
		a.log.Warn("rejected a host that is a copy of a running node", "node", id, "hostname", c.Hostname, "address", c.Address)
	}
	news.ID = id
	return a.putNode(ctx, news)
}

// checkClaims looks whether another machine asks for the node of a session, or has got it.
// The session's agent has just been heard.
func (a *admission) checkClaims(ctx context.Context, s *session) error {
	node, known := a.store.View().Node(s.node)
	holder := node.Description.Instance
	switch {
	case !known || s.agent.Instance == "" || holder == "":
		return nil
	case holder != s.agent.Instance:
		return errTaken
	case !contested(node):
		s.claimant = firstAsked{}
		return nil
	case s.claimant.instance != node.Claim.Instance:
		s.claimant = firstAsked{instance: node.Claim.Instance, since: time.Now()}
		return nil
	case time.Since(s.claimant.since) < a.heartbeat()/8: // this may have been on its way when the machine ended
		return nil
	}
	return a.record(ctx, s.node, denyClaim(node, time.Now()))
}
