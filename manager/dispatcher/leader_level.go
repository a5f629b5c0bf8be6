package dispatcher

import (
	"errors"

	"github.com/gitswarm/gitswarm/swarm"
)

var errLeaderLevel = errors.New("the leader runs another build now")

// leaderLevel returns the level of the leader's build, from which the session's agent derives the
// level that it reports (see swarm.LevelFor). It returns false during an election.
func (d *Dispatcher) leaderLevel(s *session) (level int, known bool) {
	leader, known := d.config.Store.Leader()
	switch {
	case !known || leader.Node == d.config.Local:
		return swarm.Level, known
	case leader.Node == s.node && s.level > 0: // the state may still hold what it reported to the previous leader
		return s.level, true
	}
	if node, _ := d.config.Store.View().Node(leader.Node); node.Description.Level > 0 {
		return node.Description.Level, true
	}
	return swarm.Level, true
}

// checkLeaderLevel ends a session whose agent has to report another level than its welcome implied.
func (d *Dispatcher) checkLeaderLevel(s *session) error {
	if s.level < swarm.DirectUpgradeLevel { // it always reports its own
		return nil
	}
	if now, known := d.leaderLevel(s); known && swarm.LevelFor(s.level, now) != swarm.LevelFor(s.level, s.leaderLevel) {
		return errLeaderLevel
	}
	return nil
}
