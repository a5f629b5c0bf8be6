package election

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Taking the address needs a majority of the voters, and keeping it needs half. Any two such
// quorums share a voter.
func majority(voters int) int { return voters/2 + 1 }
func half(voters int) int     { return (voters + 1) / 2 }

func requestsVotes(role swarm.FloatingIPRole) bool {
	return role == swarm.FloatingIPCandidate || role == swarm.FloatingIPHolder
}

// vote casts, extends or frees the node's one vote. It is bound until it expires or its recipient
// stops requesting it.
func (n *Node) vote(now Time) {
	if requestsVotes(n.Role) { // a campaign begins only with a free vote
		n.Vote, n.VoteUntil = "", 0
		return
	}
	if p := n.Peers[n.Vote]; p != nil && p.live(now) && !requestsVotes(p.Last.Body.Role) {
		n.VoteUntil = 0
	}
	valid := func(b Body) bool { return requestsVotes(b.Role) && b.Epoch >= n.MinEpoch }
	if now >= n.VoteUntil {
		n.Vote = cmp.Or(n.firstPeer(now, func(b Body) bool { return valid(b) && holds(b) }), n.firstPeer(now, valid))
	}
	if p := n.Peers[n.Vote]; p != nil && valid(p.Last.Body) {
		p.Granted, n.VoteUntil = p.Last.Sent, p.Heard+voteDuration
	}
}

// grantedBy returns the latest time at which a quorum voted for the current candidacy, or zero.
func (n *Node) grantedBy(quorum func(int) int, now Time) Time {
	return n.quorumTime(quorum, now, func(p *Peer) Time {
		if granted := p.Last.Body.Granted; granted >= n.Since && granted <= now {
			return granted
		}
		return 0
	})
}

// quorumTime returns the latest time that a quorum of each set of voters has reached. The node itself
// has reached now. With NoQuorum, all live peers are the quorum.
func (n *Node) quorumTime(quorum func(int) int, now Time, timeOf func(*Peer) Time) Time {
	reached := now.Truncate(HeartbeatInterval) // so that the lease of a single voter does not change at every step
	if n.Config.NoQuorum {
		for _, p := range n.Peers {
			if p.live(now) {
				reached = min(reached, timeOf(p))
			}
		}
		return reached
	}
	for _, voters := range [][]swarm.NodeID{n.Config.Voters, n.Config.Outgoing} {
		times := make([]Time, len(voters))
		for i, id := range voters {
			if id == n.ID {
				times[i] = now
			} else if p := n.Peers[id]; p != nil {
				times[i] = timeOf(p)
			}
		}
		if slices.Sort(times); len(times) > 0 {
			reached = min(reached, times[len(times)-quorum(len(times))])
		}
	}
	return reached
}
