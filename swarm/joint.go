package swarm

// Joint ties a stack to the other stacks of a commit that removes a service or gives up data. It outlasts
// later commits, so that a fix to one stack completes the change. Stored values are immutable.
type Joint struct {
	Commits []Revision `cbor:"1,keyasint,omitempty"` // that the stack has not finished, oldest first

	// Waits holds Head until all stacks of these commits are prepared.
	Waits bool `cbor:"2,keyasint,omitempty"`
	// Passive means that no stack waits for Head, which only removes what others may still use.
	Passive bool `cbor:"3,keyasint,omitempty"`

	// From is what ran when Head was released. It is set for as long as the stack may return to it.
	From Rendered `cbor:"4,keyasint,omitzero"`
	// Nodes has the node of each service that gives up a host directory.
	Nodes map[string]NodeID `cbor:"5,keyasint,omitempty"`

	// Withdrawn means that the stack failed with what it took over, and has given it back.
	Withdrawn bool `cbor:"6,keyasint,omitempty"`
	// StalledBy is the stack whose failure keeps this one's rollout from beginning, or its paused receiver.
	StalledBy StackName `cbor:"7,keyasint,omitempty"`
}

// MayReturn reports whether the stack gave something to another one that is not healthy yet.
func (j Joint) MayReturn() bool { return j.From.Content != "" }
