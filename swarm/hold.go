package swarm

import "time"

// DeployRules say when the commits of an environment may be deployed.
type DeployRules struct {
	Windows []Window                  `cbor:"1,keyasint,omitempty"` // none means at any time
	After   map[StackName][]StackName `cbor:"2,keyasint,omitempty"` // direct dependencies; acyclic
}

// Restrict reports whether the rules, which may be nil, can hold a commit of the stack.
func (r *DeployRules) Restrict(stack StackName) bool {
	return r != nil && (len(r.Windows) > 0 || len(r.After[stack]) > 0)
}

// Window is a weekly period in which commits are deployed. Its times are wall clock times.
type Window struct {
	Days uint8  `cbor:"1,keyasint,omitempty"` // bit 1<<time.Weekday for each day on which it opens
	From int    `cbor:"2,keyasint,omitempty"` // minutes after midnight
	To   int    `cbor:"3,keyasint,omitempty"` // likewise, exclusive; To < From ends on the next day
	Zone string `cbor:"4,keyasint,omitempty"` // "Europe/Berlin"; empty means UTC
}

// Gate marks a commit that has yet to pass its source's DeployRules.
type Gate struct {
	Revision  Revision `cbor:"1,keyasint,omitempty"`
	Expedited bool     `cbor:"2,keyasint,omitempty"` // an operator exempted it
}

// ProblemHeld means that the commit is ready and waits for a deployment window or another stack.
const ProblemHeld ProblemKind = "held"

// Hold is what a commit with ProblemHeld waits for. It is zero until the leader has evaluated the
// rules.
type Hold struct {
	Opens   time.Time `cbor:"1,keyasint,omitzero"`  // start of the next window; zero while one is open
	After   StackName `cbor:"2,keyasint,omitempty"` // the stack that must be deployed first
	Blocked bool      `cbor:"3,keyasint,omitempty"` // that stack needs a commit or an operator

	Failed bool `cbor:"387,keyasint,omitempty" json:",omitempty"` // that stack is part of the same change, and has failed
}

// Held reports whether the stack's newest commit waits for a deployment window or another stack.
func (r StackRecord) Held() bool { return r.Problem != nil && r.Problem.Kind == ProblemHeld }
