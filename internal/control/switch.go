package control

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Switch is a request to return to a revision that the stack has had before.
type Switch struct {
	Retry bool           // to the newest commit
	To    swarm.Revision // of a rollback; empty means the previous healthy revision

	Rollout uint64 // of a rollback, instead of To: the ID of a retained rollout
}

// Member returns the switch as the member of a plan, without its risks. Nothing is stored for such a plan:
// the stack's state stands for the content, so the ID expires with the next commit or rollout.
func (s Switch) Member(record swarm.StackRecord) approval.Member {
	state := fmt.Sprintln(record.Head.Content, record.Accepted.Content, record.Rollout.ID, s)
	return approval.Member{Stack: record.Name, Content: swarm.Digest(state)}
}

// FindSwitch returns the switch of a stack that a plan ID was issued for. Its risks may have changed since.
func FindSwitch(record swarm.StackRecord, plan string) (Switch, bool) {
	all := []Switch{{Retry: true}, {}}
	for _, ended := range record.History {
		all = append(all, Switch{To: ended.To.Revision}, Switch{Rollout: ended.ID})
	}
	for _, s := range all {
		if approval.HasContents(plan, s.Member(record)) {
			return s, true
		}
	}
	return Switch{}, false
}
