package swarm

import "time"

// StackStop records the most recent `gitswarm stop` of a stack, and the `gitswarm start` that ended it.
type StackStop struct {
	By      string    `cbor:"1,keyasint,omitempty"`
	At      time.Time `cbor:"2,keyasint,omitzero"`
	Started time.Time `cbor:"3,keyasint,omitzero"` // zero while the stack is stopped

	Restore string `cbor:"4,keyasint,omitempty" json:",omitempty"` // Staging.Set of the restore that has stopped the stack, and will start it
}

// IsStopped reports whether an operator has stopped the stack.
func (r StackRecord) IsStopped() bool { return !r.Stop.At.IsZero() && r.Stop.Started.IsZero() }

// Frozen reports whether rollouts wait for an operator, because the stack is suspended or stopped.
func (r StackRecord) Frozen() bool { return r.Suspended != "" || r.IsStopped() }
