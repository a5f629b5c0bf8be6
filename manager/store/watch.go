package store

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// watchLeader makes a follower stand for election soon after it has lost its leader.
// Raft itself looks only when a timer ends that it began at some earlier time:
// up to three times later than it could, and no follower votes for another
// before both have looked.
func (s *Store) watchLeader() {
	for {
		s.setSnapshotInterval()
		s.compactLargeLog()
		_, leader := s.raft.LeaderWithID()
		limit := silenceLimit(s.servers(), raft.ServerID(s.node), leader)
		moment := patience
		if len(s.servers()) == 1 { // only the log needs watching
			moment = sleep.Aligned(time.Second)
		}
		if leader != "" && s.raft.State() == raft.Follower {
			if silent := time.Since(s.raft.LastContact()); silent < limit {
				moment = limit - silent
			} else {
				s.standForElection()
			}
		}
		select {
		case <-time.After(moment):
		case <-s.closed:
			return
		}
	}
}

// silenceLimit is how long a follower waits for its leader: from patience to two fifths more,
// by its rank among the followers. Two that stand at once split the vote, and Raft's next election
// comes one to two timeouts later. Random limits are that close too often.
func silenceLimit(servers []raft.Server, own, leader raft.ServerID) time.Duration {
	var rank, others time.Duration
	for _, server := range servers {
		if server.Suffrage != raft.Voter || server.ID == own || server.ID == leader {
			continue
		}
		if others++; server.ID < own {
			rank++
		}
	}
	return patience + rank*patience*2/5/max(others, 1)
}

// setSnapshotInterval makes snapshots as often as the cluster's settings say, once they say
// something.
func (s *Store) setSnapshotInterval() {
	cluster, _ := s.View().Cluster()
	conf := s.raft.ReloadableConfig()
	if wanted := cluster.Settings.SnapshotInterval; wanted != 0 && wanted != conf.SnapshotThreshold {
		conf.SnapshotThreshold = wanted
		_ = s.raft.ReloadConfig(conf) // valid: only the threshold differs, and any is
	}
}

// standForElection tells a follower to look at once whether its leader is gone, and to
// stand for election then. Raft looks when its timers are made shorter.
func (s *Store) standForElection() {
	conf := s.raft.ReloadableConfig()
	for _, conf.HeartbeatTimeout = range []time.Duration{patience + 1, patience} {
		conf.ElectionTimeout = conf.HeartbeatTimeout
		_ = s.raft.ReloadConfig(conf) // valid: only these two differ, and they are no shorter than the lease
	}
}
