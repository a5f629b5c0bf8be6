package control

import (
	"crypto/sha256"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Switch is a request to return to a revision that the stack has had before.
type Switch struct {
	Retry bool           // to the newest commit
	To    swarm.Revision // of a rollback; empty means the previous healthy revision

	Rollout uint64 // of a rollback, instead of To: the ID of a retained rollout
}

// Plan returns the ID by which `gitswarm approve` confirms the switch. Nothing is stored for it: the
// ID is derived from the stack's state, and therefore expires with the next commit or rollout.
func (s Switch) Plan(record swarm.StackRecord) string {
	sum := sha256.Sum256(fmt.Appendln(nil, record.Name, record.Head.Content, record.Accepted.Content, record.Rollout.ID, s.Retry, s.To, s.Rollout))
	return fmt.Sprintf("p-%x", sum[:5])
}

// FindSwitch returns the switch of a stack that has the given plan ID.
func FindSwitch(record swarm.StackRecord, plan string) (Switch, bool) {
	all := []Switch{{Retry: true}, {}}
	for _, ended := range record.History {
		all = append(all, Switch{To: ended.To.Revision}, Switch{Rollout: ended.ID})
	}
	for _, s := range all {
		if s.Plan(record) == plan {
			return s, true
		}
	}
	return Switch{}, false
}
