// Package changelog defines the record of a change, and how its outcome follows from the state of its stacks.
//
// The store calls this package while it applies a command, so a record and its stacks change in the same
// Raft log entry. Everything that reports an outcome reads it from the record. The package stores nothing.
package changelog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// ID numbers the changes of a cluster, from 1.
type ID uint64

// String returns the form that users see, such as "c-42", or "" for the zero ID.
func (id ID) String() string {
	if id == 0 {
		return ""
	}
	return "c-" + strconv.FormatUint(uint64(id), 10)
}

// ParseID is the inverse of ID.String.
func ParseID(text string) (ID, bool) {
	digits, prefixed := strings.CutPrefix(strings.ToLower(text), "c-")
	n, err := strconv.ParseUint(digits, 10, 64)
	if !prefixed || err != nil {
		return 0, false
	}
	return ID(n), n > 0
}

// Kind describes how a change was requested.
type Kind string

// The kinds of changes.
const (
	Commit    Kind = "commit"
	Variables Kind = "variables"
	Rollback  Kind = "rollback"
	Retry     Kind = "retry"
	Restart   Kind = "restart"
	Scale     Kind = "scale"
	Apply     Kind = "apply" // `stack apply`, `up` or a migration from Docker
	Preview   Kind = "preview"
	Redeploy  Kind = "redeploy" // the same commit with other images or secrets
	Remove    Kind = "remove"   // by a command; a commit that removes a stack is a Commit
	Repair    Kind = "repair"   // the reconciler corrects drift
	Restore   Kind = "restore"  // a volume gets other data
)

// Outcome is how far a change or one of its parts has come.
type Outcome string

// The outcomes. The first three are open. The others are final: another attempt is another change.
const (
	Pending    Outcome = "pending" // it will start automatically
	Waiting    Outcome = "waiting" // for a person or a deployment window
	Running    Outcome = "running"
	Succeeded  Outcome = "succeeded"
	Failed     Outcome = "failed"
	RolledBack Outcome = "rolled-back"
	Superseded Outcome = "superseded"
)

// Final reports whether the outcome can no longer change.
func (o Outcome) Final() bool { return o == Succeeded || o == Superseded || o.Failure() }

// Failure reports whether the outcome is Failed or RolledBack.
func (o Outcome) Failure() bool { return o == Failed || o == RolledBack }

// Cause refines an outcome. Many outcomes have none.
type Cause string

// The causes.
const (
	Building    Cause = "building"
	Unapproved  Cause = "approval"
	Held        Cause = "held" // by a deployment window or by the order of stacks
	Suspended   Cause = "suspended"
	Settling    Cause = "settling"  // no rollout is needed, so the leader decides by the replicas
	Unchanged   Cause = "unchanged" // no container had to change
	Refused     Cause = "refused"
	BuildFailed Cause = "build-failed"
	Quarantined Cause = "quarantined"
	Paused      Cause = "paused"
	Down        Cause = "down"
)

// State is an outcome with its explanation.
type State struct {
	Outcome Outcome `cbor:"1,keyasint,omitempty"`
	Cause   Cause   `cbor:"2,keyasint,omitempty"`
	Reason  string  `cbor:"3,keyasint,omitempty"` // human-readable; may quote a container's output
}

// Change is the record of one commit or command. Stored values, including their parts, are immutable.
type Change struct {
	ID       ID             `cbor:"1,keyasint,omitempty"`
	Kind     Kind           `cbor:"2,keyasint,omitempty"`
	By       string         `cbor:"3,keyasint,omitempty"` // the user or the commit's author; empty for the cluster
	Summary  string         `cbor:"4,keyasint,omitempty"` // never contains a secret value
	Source   swarm.SourceID `cbor:"5,keyasint,omitempty"`
	Revision swarm.Revision `cbor:"6,keyasint,omitempty"` // that it deploys; empty for a restart or scale
	Began    time.Time      `cbor:"7,keyasint,omitzero"`
	Ended    time.Time      `cbor:"8,keyasint,omitzero"`   // zero while a part is open
	Parts    []*Part        `cbor:"9,keyasint,omitempty"`  // by stack; none if a commit changes no stack
	Refusal  string         `cbor:"10,keyasint,omitempty"` // why a commit was refused as a whole
}

// Part is what a change does to one stack.
type Part struct {
	Stack   swarm.StackName `cbor:"1,keyasint,omitempty"`
	Key     string          `cbor:"2,keyasint,omitempty"` // see KeyOf
	To      swarm.Rendered  `cbor:"3,keyasint,omitzero"`
	Removes bool            `cbor:"4,keyasint,omitempty"`

	// NameTaken marks the refusal of a stack whose name another source has. It does not describe that source's stack.
	NameTaken bool `cbor:"31,keyasint,omitempty"`

	Services []string       `cbor:"5,keyasint,omitempty"` // that are restarted or scaled
	Replicas map[string]int `cbor:"6,keyasint,omitempty"` // of a scale

	Risks    []swarm.Risk `cbor:"7,keyasint,omitempty"`
	Approval Approval     `cbor:"8,keyasint,omitzero"`

	// Earlier are the last few plans that the part waited for before, as when variables changed its content.
	Earlier []Shown `cbor:"30,keyasint,omitempty"`

	// FirstRollout is the ID of the earliest rollout that can carry out the part. It is zero until To is accepted.
	FirstRollout uint64 `cbor:"9,keyasint,omitempty"`
	Rollout      uint64 `cbor:"10,keyasint,omitempty"` // the ID of the one that does; zero if none has begun

	// Touched is when the part's first rollout first touched a task, by the leader's clock. None of its pre_start
	// steps or jobs ran earlier. It is zero until then, and another rollout of the part does not change it.
	Touched time.Time `cbor:"570,keyasint,omitzero"`

	State        State     `cbor:"11,keyasint,omitzero"`
	Ended        time.Time `cbor:"12,keyasint,omitzero"`
	SupersededBy ID        `cbor:"13,keyasint,omitempty"`
}

// Approval is the consent that a part needs. By and At are empty until it is given.
type Approval struct {
	Plan string    `cbor:"1,keyasint,omitempty"`
	By   string    `cbor:"2,keyasint,omitempty"`
	At   time.Time `cbor:"3,keyasint,omitzero"`
}

// Request asks the store to record a command. Its fields add what the command itself does not contain.
type Request struct {
	Author  string       `cbor:"1,keyasint,omitempty"` // of a commit
	Summary string       `cbor:"2,keyasint,omitempty"`
	Plan    string       `cbor:"3,keyasint,omitempty"` // that the command's user approved with it
	Risks   []swarm.Risk `cbor:"4,keyasint,omitempty"` // of that plan

	RollsBack bool `cbor:"5,keyasint,omitempty"` // the command is a retry that was requested as a rollback

	Parts []Part `cbor:"6,keyasint,omitempty"` // of a new commit, for stacks that the command does not update

	// EndsApply means that a stack follows git again. Its commit then gets a change of its own, even if an older
	// change of variables is still open and follows the same rollout.
	EndsApply bool `cbor:"560,keyasint,omitempty"`
}

// Settlement is the leader's verdict on a part whose cause is Settling.
type Settlement struct {
	Change  ID              `cbor:"1,keyasint,omitempty"`
	Stack   swarm.StackName `cbor:"2,keyasint,omitempty"`
	Version uint64          `cbor:"3,keyasint,omitempty"` // of the stack's record; another one voids the verdict
	State   State           `cbor:"4,keyasint,omitzero"`
}

// KeyOf identifies a stack across renames.
func KeyOf(stack swarm.StackRecord) string { return cmp.Or(stack.LogKey, string(stack.Name)) }

// Accepted reports whether the reconciler has been given the part.
func (p Part) Accepted() bool { return p.FirstRollout > 0 }

// Part returns the change's part for a stack, or nil.
func (c Change) Part(stack swarm.StackName) *Part {
	if at, found := c.search(stack); found {
		return c.Parts[at]
	}
	return nil
}

func (c Change) search(stack swarm.StackName) (int, bool) {
	return slices.BinarySearchFunc(c.Parts, stack, func(p *Part, s swarm.StackName) int { return cmp.Compare(p.Stack, s) })
}

// With returns a copy of the change in which part replaces the part for the same stack.
func (c Change) With(part Part, now time.Time) Change {
	if part.State.Outcome.Final() {
		part.Ended = now
	}
	at, _ := c.search(part.Stack)
	c.Parts = slices.Clone(c.Parts)
	c.Parts[at] = &part
	if c.Kind == Variables { // which commit gets them is known once they are rendered
		c.Revision = part.To.Revision
	}
	if !slices.ContainsFunc(c.Parts, func(p *Part) bool { return !p.State.Outcome.Final() }) {
		c.Ended = now
	}
	return c
}

// State sums up the parts. It is open while any of them is, and otherwise the worst.
func (c Change) State() State {
	if c.Refusal != "" {
		return State{Failed, Refused, c.Refusal}
	}
	for _, outcome := range []Outcome{Running, Waiting, Pending, Failed, RolledBack, Superseded} {
		if at := slices.IndexFunc(c.Parts, func(p *Part) bool { return p.State.Outcome == outcome }); at >= 0 {
			return c.Parts[at].State
		}
	}
	return State{Outcome: Succeeded}
}

// OfCommit combines the changes that deployed one commit of one source, oldest first, into that commit's
// result. Any later attempt replaces a part that did not succeed, such as a retry or a variable that was
// missing. A success is replaced only if the branch returns to the commit. The ID is that of the last
// change that counts. It returns false if the commit itself has no record.
func OfCommit(changes []Change) (result Change, found bool) {
	parts := make(map[swarm.StackName]*Part)
	for _, change := range changes {
		if change.Kind == Commit {
			result, found = change, true
		}
		for _, part := range change.Parts {
			earlier := parts[part.Stack]
			unsuccessful := earlier != nil && earlier.State.Outcome.Final() && earlier.State.Outcome != Succeeded
			addsNothing := part.State.Cause == Quarantined || part.State.Outcome == Superseded
			if change.Kind == Commit || unsuccessful && !addsNothing {
				parts[part.Stack], result.ID, result.Ended = part, change.ID, change.Ended
			}
		}
	}
	result.Parts = nil
	for _, part := range parts {
		result.Parts = append(result.Parts, part)
	}
	slices.SortFunc(result.Parts, func(a, b *Part) int { return cmp.Compare(a.Stack, b.Stack) })
	if !result.State().Outcome.Final() {
		result.Ended = time.Time{}
	}
	return result, found
}
