package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// About returns a snapshot whose page has only one stack, and lacks the problems that only concern others.
// Those others still count as causes and neighbors. An empty name selects all stacks.
func (s Snapshot) About(stack swarm.StackName) Snapshot {
	s.focus = stack
	return s
}

// examined returns the stacks whose problems are wanted.
func (s Snapshot) examined() []swarm.StackRecord { return s.inFocus(s.Stacks) }

func (s Snapshot) inFocus(records []swarm.StackRecord) []swarm.StackRecord {
	if s.focus == "" {
		return records
	}
	for i := range records {
		if records[i].Name == s.focus {
			return records[i : i+1]
		}
	}
	return nil
}

// examinedWithBorrowers is examined with the stacks that use another's volume, which may be the one in focus.
func (s Snapshot) examinedWithBorrowers() (records []swarm.StackRecord) {
	if s.focus == "" {
		return s.Stacks
	}
	hasVolumes := slices.ContainsFunc(s.Volumes, func(v swarm.KeptVolume) bool { return s.owner(v.ID) == s.focus })
	borrows := func(r *swarm.StackRecord) bool {
		content, _ := s.ContentOf(Target(*r))
		return content != nil && slices.ContainsFunc(content.Volumes, func(v swarm.Volume) bool { return v.External })
	}
	for i := range s.Stacks {
		if r := &s.Stacks[i]; r.Name == s.focus || hasVolumes && borrows(r) {
			records = append(records, *r)
		}
	}
	return records
}
