package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Leaderless describes a cluster that has no leader, during an election or after quorum loss. While
// a manager reports it, the rest of the status is stale and dates from that manager's last contact
// with a leader.
type Leaderless struct {
	Since       time.Time `json:"since" doc:"time of the last contact with a leader"`
	Quorum      bool      `json:"quorum" doc:"a majority of managers is reachable, so a leader will be elected shortly"`
	Managers    Count     `json:"managers" doc:"managers reachable from this one"`
	Unreachable []string  `json:"unreachable,omitempty" doc:"managers unreachable from this one"`
	Text        string    `json:"text" doc:"human-readable description"`
	Remedy      string    `json:"remedy" doc:"suggested action"`
}

// NewLeaderless describes a cluster without a leader: which voting managers are reachable from
// here, and since when the leader has been out of contact.
func NewLeaderless(since time.Time, members []Member, nodes []swarm.Node) *Leaderless {
	lost := &Leaderless{Since: since}
	for _, member := range members {
		if !member.Voter {
			continue
		}
		lost.Managers.count(member.Reachable)
		if !member.Reachable {
			lost.Unreachable = append(lost.Unreachable, fmt.Sprintf("%s (%s)", Snapshot{Nodes: nodes}.Hostname(member.Node), member.Address))
		}
	}
	lost.Quorum = lost.Managers.Well > lost.Managers.Of/2
	lost.Say()
	return lost
}

// Say sets Text and Remedy from the other fields.
func (l *Leaderless) Say() {
	slices.Sort(l.Unreachable)
	if l.Quorum {
		l.Text = fmt.Sprintf("no leader: an election is in progress among %d of %d managers", l.Managers.Well, l.Managers.Of)
		l.Remedy = "wait a moment; if this persists, check the managers' logs: journalctl -u gitswarm"
		return
	}
	l.Text = fmt.Sprintf("quorum lost: %d of %d managers are unreachable: %s. Containers keep running, but no changes can be made",
		len(l.Unreachable), l.Managers.Of, strings.Join(l.Unreachable, ", "))
	l.Remedy = "start them or repair the network; if they are permanently lost, make sure that they stay off, and run on one remaining manager: gitswarm init --force-new-cluster"
}
