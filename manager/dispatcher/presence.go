package dispatcher

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// presence is when the leader last heard each node, and through which manager. It reads
// no clock: the time is an argument.
type presence struct {
	heartbeat time.Duration
	began     time.Time // of the leader's term
	nodes     map[swarm.NodeID]*nodePresence
	managers  map[swarm.NodeID]*managerPresence // the other managers, by their heartbeats
}

// nodePresence is when a node was last heard, and whether the state has it as down.
type nodePresence struct {
	heard      time.Time
	notBefore  time.Time // earliest time to call it down, while it may not have found this manager yet
	down       bool
	restarting bool         // its daemon has announced a clean stop
	unheard    bool         // it has sent no heartbeat since the term began
	manager    swarm.NodeID // the manager that has its session, or none
}

// managerPresence is another manager, by its last Beat.
type managerPresence struct {
	heard  time.Time
	index  uint64
	behind map[swarm.NodeID]uint64
}

// newPresence begins with all nodes that the state knows. They have yet to find
// their managers, and these the leader: nobody is down for a while.
func newPresence(heartbeat time.Duration, nodes []swarm.Node, now time.Time) *presence {
	r := &presence{heartbeat: heartbeat, began: now, nodes: make(map[swarm.NodeID]*nodePresence), managers: make(map[swarm.NodeID]*managerPresence)}
	for _, node := range nodes {
		r.noteState(node, now)
		r.nodes[node.ID].unheard = true
	}
	return r
}

// After all managers were stopped, agents try to connect less and less often.
const (
	clusterRestart = 10 * time.Second // a manager that leads so soon after its start: the whole cluster was stopped
	returnTime     = 20 * time.Second // for nodes to connect again
)

// allowReturn calls no node down before the given time unless it was heard meanwhile.
func (r *presence) allowReturn(until time.Time) {
	for _, p := range r.nodes {
		p.notBefore = until
	}
}

// silenceLimit is how long a node may be silent before it is called down: three
// heartbeats, and the time that the last one may take through another manager. With 800 ms that is 2.7 s: a daemon that stood still for two seconds
// is not down, a machine that is gone is so within three.
func silenceLimit(heartbeat time.Duration) time.Duration { return heartbeat * 27 / 8 }

// managerSilenceLimit is how long another manager may say nothing until its
// agents are taken to look for a new one.
func managerSilenceLimit(heartbeat time.Duration) time.Duration { return heartbeat * 5 / 4 }

// observeNode notes what the state says of a node. A node that returns is set to
// ready by the manager that it connects to, before that manager's heartbeat is here.
func (r *presence) noteState(node swarm.Node, now time.Time) {
	down := node.State == swarm.NodeDown
	if p := r.nodes[node.ID]; p != nil {
		if p.down && !down && now.After(p.heard) {
			p.heard = now
		}
		p.down = down
	} else {
		r.nodes[node.ID] = &nodePresence{heard: now.Add(silenceLimit(r.heartbeat)), down: down} // it has yet to connect
	}
	switch p, restarting := r.nodes[node.ID], node.Description.Restarting; {
	case restarting && !p.restarting && !down:
		r.allowSilence(node.ID, now.Add(restartGracePeriod))
	case !restarting && p.restarting: // it is back, so silence counts again
		p.heard = now
	}
	r.nodes[node.ID].restarting = node.Description.Restarting
}

// noteHeard notes a sign of life that a node gave a manager.
func (r *presence) noteHeard(node, manager swarm.NodeID, now time.Time) {
	r.noteSession(node, manager)
	p := r.nodes[node]
	if p == nil {
		return
	}
	p.notBefore, p.unheard = time.Time{}, false
	if now.After(p.heard) {
		p.heard = now
	}
}

// noteSession notes that a manager has a node's session. A node that the state does
// not know is not noted: after a late heartbeat about a removed
// node, every drain would wait for it.
func (r *presence) noteSession(node, manager swarm.NodeID) {
	if p := r.nodes[node]; p != nil {
		p.manager = manager
	}
}

// noteSessionEnd notes that a manager has a node's session no more.
func (r *presence) noteSessionEnd(node, manager swarm.NodeID) {
	if p := r.nodes[node]; p != nil && p.manager == manager {
		p.manager = ""
	}
}

// noteHeartbeat notes another manager's heartbeat. It returns false if that manager has
// to send all its sessions, because it was not known.
func (r *presence) noteHeartbeat(beat wire.Beat, now time.Time) bool {
	m := r.managers[beat.Manager]
	known := m != nil || beat.Full
	if m == nil {
		m = &managerPresence{}
		r.managers[beat.Manager] = m
	}
	m.heard, m.index = now, beat.Index
	m.behind = make(map[swarm.NodeID]uint64, len(beat.Behind))
	for _, reach := range beat.Behind {
		m.behind[reach.Node] = reach.Index
	}

	if beat.Full {
		r.forgetSessions(beat.Manager)
	}
	for _, node := range beat.Ended {
		r.noteSessionEnd(node, beat.Manager)
	}
	for _, node := range beat.Sessions {
		r.noteSession(node, beat.Manager)
	}
	for _, node := range beat.Heard { // after Sessions: of two managers that name a node, the one that heard it has it
		r.noteHeard(node, beat.Manager, now)
	}
	return known
}

func (r *presence) forgetSessions(manager swarm.NodeID) {
	for _, p := range r.nodes {
		if p.manager == manager {
			p.manager = ""
		}
	}
}

// dropSilentManagers forgets the managers that sent no heartbeat, and returns them. Their
// agents count as heard now, so that they have time to connect elsewhere; but not the
// agent of the manager's own machine.
func (r *presence) dropSilentManagers(now time.Time) []swarm.NodeID {
	var lost []swarm.NodeID
	for id, m := range r.managers {
		if now.Sub(m.heard) <= managerSilenceLimit(r.heartbeat) {
			continue
		}
		lost = append(lost, id)
		delete(r.managers, id)
		for node, p := range r.nodes {
			if p.manager != id {
				continue
			}
			p.manager = ""
			if node != id && now.After(p.heard) {
				p.heard = now
			}
		}
	}
	return lost
}

// allowSilence does not count a node's silence until then: it restarts.
func (r *presence) allowSilence(node swarm.NodeID, until time.Time) {
	if p := r.nodes[node]; p != nil && until.After(p.heard) {
		p.heard = until
	}
}

// skipPause gives every node and manager the time for which the judge stood
// still, until now.
func (r *presence) skipPause(paused time.Duration, now time.Time) {
	for _, p := range r.nodes {
		p.heard = afterPause(p.heard, paused, now)
	}
	for _, m := range r.managers {
		m.heard = afterPause(m.heard, paused, now)
	}
}

// afterPause is when a node or manager counts as heard after a pause. Who was heard since
// it ended has had no part in it.
func afterPause(heard time.Time, paused time.Duration, now time.Time) time.Time {
	switch later := heard.Add(paused); {
	case heard.After(now): // has more time than that
		return heard
	case later.After(now):
		return now
	default:
		return later
	}
}

// wrongStates returns the nodes whose state is not what they show.
func (r *presence) wrongStates(now time.Time) map[swarm.NodeID]swarm.NodeState {
	var wrong map[swarm.NodeID]swarm.NodeState
	for node, p := range r.nodes {
		silent := now.Sub(p.heard) > silenceLimit(r.heartbeat) && now.After(p.notBefore)
		if silent == p.down || !silent && p.manager == "" {
			continue
		}
		if wrong == nil {
			wrong = make(map[swarm.NodeID]swarm.NodeState)
		}
		wrong[node] = swarm.NodeReady
		if silent {
			wrong[node] = swarm.NodeDown
		}
	}
	return wrong
}

// appliedIndex is the index that a node at another manager has applied; 0 if
// that is not known.
func (r *presence) appliedIndex(node swarm.NodeID) uint64 {
	p := r.nodes[node]
	if p == nil {
		return 0
	}
	m := r.managers[p.manager]
	if m == nil {
		return 0
	}
	if index, behind := m.behind[node]; behind {
		return index
	}
	return m.index
}
