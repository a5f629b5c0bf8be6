package status

import "github.com/gitswarm/gitswarm/swarm"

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
