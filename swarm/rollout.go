package swarm

import (
	"strings"
	"time"
)

// StackRecord is all that the cluster remembers of a stack. Its fields have
// one writer each: gitsync writes Head, Problem and Accepted, the reconciler
// Rollout, Healthy, History and Quarantine, operators the rest.
type StackRecord struct {
	Name       StackName         `cbor:"1,keyasint,omitempty"`
	Source     SourceID          `cbor:"2,keyasint,omitempty"`
	Path       string            `cbor:"3,keyasint,omitempty"`  // of its folder in the tree
	Head       Rendered          `cbor:"4,keyasint,omitempty"`  // the newest commit that touched it; Content is empty if it was refused
	Problem    *Problem          `cbor:"5,keyasint,omitempty"`  // why Head is not Accepted
	Accepted   Rendered          `cbor:"6,keyasint,omitempty"`  // what the rollout goes to
	Healthy    Rendered          `cbor:"7,keyasint,omitempty"`  // the last that was wholly healthy; a rollback ends here
	Rollout    Rollout           `cbor:"8,keyasint,omitempty"`  // the current one, or the last
	History    []Ended           `cbor:"9,keyasint,omitempty"`  // newest first, at most HistoryLimit
	Quarantine []Quarantined     `cbor:"10,keyasint,omitempty"` // newest first, at most HistoryLimit
	Suspended  string            `cbor:"11,keyasint,omitempty"` // why an operator suspended it, or empty
	Removing   bool              `cbor:"12,keyasint,omitempty"` // its services go; the record follows when they are gone
	Scale      map[string]int    `cbor:"13,keyasint,omitempty"` // an operator's replicas by service; see ReplicasOf
	Generation map[string]uint64 `cbor:"14,keyasint,omitempty"` // restarts asked for, by service
	Warnings   []Finding         `cbor:"15,keyasint,omitempty"` // of Head
	Version    uint64            `cbor:"16,keyasint,omitempty"` // raft index of the last change by anyone but the reconciler
	Rebalance  bool              `cbor:"17,keyasint,omitempty"` // an operator asked that replicas move to emptier nodes; the reconciler's decision ends it

	Inputs Inputs  `cbor:"80,keyasint,omitzero"`  // of Head; without a Digest they are not known
	Reread *Reread `cbor:"81,keyasint,omitempty"` // what this build makes of Inputs, where that differs from Accepted
	Told   string  `cbor:"82,keyasint,omitempty"` // how events said last that it runs; empty is healthy

	Transfer *Transfer `cbor:"161,keyasint,omitempty" json:",omitempty"` // carried out when Head is accepted

	Gate *Gate `cbor:"240,keyasint,omitempty"` // nil if Head needs no release

	// Admission belongs to the last revision that has waited for a build or a release. It is nil if none has,
	// or if that began below ChangeLevel.
	Admission *Admission `cbor:"368,keyasint,omitempty" json:",omitempty"`

	// ScaleEnds has the definitions in Accepted that do not inherit their service's Scale. The scale stays
	// with the revision that it was set on, and ends when such a definition is in Healthy.
	ScaleEnds map[string]ServiceVersion `cbor:"375,keyasint,omitempty" json:",omitempty"`

	Joint Joint `cbor:"387,keyasint,omitzero" json:",omitzero"` // zero unless it changes together with other stacks

	Stop StackStop `cbor:"270,keyasint,omitzero"`

	Restored map[string]RestoreMark `cbor:"276,keyasint,omitempty" json:",omitempty"` // by service

	VariablesPending bool `cbor:"255,keyasint,omitempty"` // the stored variables have changed since Head was rendered

	// AutomaticDrills is the default of DrillPolicy.Automatic. It is set when the record is created, so
	// that the stacks of earlier releases keep their behavior.
	AutomaticDrills bool                      `cbor:"131,keyasint,omitempty" json:",omitempty"`
	Drills          map[VolumeID]DrillHistory `cbor:"132,keyasint,omitempty" json:",omitempty"`

	// KeepsSpread lets stateless replicas that share a node separate without a rebalance. It is set when a
	// revision is accepted, so that an upgrade moves no replica.
	KeepsSpread bool `cbor:"133,keyasint,omitempty" json:",omitempty"`

	// LogKey identifies the stack in the logs that nodes keep. It survives a rename, and a later stack
	// of the same name gets another one. For stacks of earlier releases it is empty, and Name stands in.
	LogKey string `cbor:"350,keyasint,omitempty" json:",omitempty"`

	// FormerNames has the Raft index at which the stack gave up each of its earlier names.
	FormerNames map[StackName]uint64 `cbor:"410,keyasint,omitempty" json:",omitempty"`

	ServiceRenames []ServiceRename `cbor:"351,keyasint,omitempty" json:",omitempty"` // newest first, one for each From

	Updates StackUpdates `cbor:"235,keyasint,omitzero"` // written by the image update controller

	Applied *Applied       `cbor:"140,keyasint,omitempty"` // nil while the stack follows its repository
	Due     map[string]Due `cbor:"130,keyasint,omitempty"` // next starts by the clock, by service

	Preview *Preview `cbor:"160,keyasint,omitempty"` // nil for every other stack; Source is empty then
}

// Of is the source that the stack comes from, also that of a preview.
func (r StackRecord) Of() SourceID {
	if r.Preview != nil {
		return r.Preview.Source
	}
	return r.Source
}

// Leaves reports whether the stack is on its way out, and needs nothing more of
// the cluster. One that is suspended stays as it is until it is resumed.
func (r StackRecord) Leaves() bool { return r.Removing && r.Suspended == "" }

// HistoryLimit is how many rendered revisions of a stack are kept.
const HistoryLimit = 10

// Key is what a quarantine compares: equal Key, equal containers, equal fate.
func (r Rendered) Key() Digest { return r.Content }

// Problem is why the newest commit of a stack is not being rolled out.
type Problem struct {
	Kind   ProblemKind `cbor:"1,keyasint,omitempty"`
	Text   string      `cbor:"2,keyasint,omitempty"` // for people, with the way out
	Since  time.Time   `cbor:"3,keyasint,omitzero"`
	Hold   Hold        `cbor:"240,keyasint,omitzero"` // for ProblemHeld
	Refuse []Finding   `cbor:"4,keyasint,omitempty"`  // file and line of each refusal
	Plan   string      `cbor:"5,keyasint,omitempty"`  // what `approve` takes, for ProblemApproval

	Risks []Risk `cbor:"360,keyasint,omitempty" json:",omitempty"` // for ProblemApproval

	InUse bool `cbor:"-" json:"-"` // the commit waits until other stacks stop using a network or volume; not stored

	// Promised are the volumes that other stacks have given up for an earlier commit of this stack, which was
	// admitted and never deployed. Each blocked commit passes them on to the next.
	Promised []VolumeID `cbor:"365,keyasint,omitempty" json:",omitempty"`
	// PendingMounts identifies the mounts that such a commit was about to take over when a refused one replaced
	// it. They are hashed, because a host path may contain a secret value.
	PendingMounts []Digest `cbor:"367,keyasint,omitempty" json:",omitempty"`
	// Superseded is set if the commit will never be deployed, because a later one renames the stack.
	Superseded bool `cbor:"366,keyasint,omitempty" json:",omitempty"`

	Builds []string `cbor:"215,keyasint,omitempty"` // IDs, for ProblemBuilding and ProblemBuildFailed

	// Volumes are those that a refused commit refers to, as far as it could be read. For an approval, they
	// are those that the stack was going to take over and no longer does.
	Volumes []VolumeID `cbor:"160,keyasint,omitempty" json:",omitempty"`
}

// ProblemKind sorts problems by who can solve them.
type ProblemKind string

// The kinds of problems.
const (
	ProblemLoad       ProblemKind = "load"       // the tree does not give a stack: a commit solves it
	ProblemPolicy     ProblemKind = "policy"     // a rule refuses it: a commit or a grant solves it
	ProblemWaiting    ProblemKind = "waiting"    // image, capacity, port or external is missing: it solves itself
	ProblemApproval   ProblemKind = "approval"   // `gitswarm approve` solves it
	ProblemQuarantine ProblemKind = "quarantine" // it failed before: a commit or `gitswarm retry` solves it
	ProblemApplied    ProblemKind = "applied"    // other content was applied by hand: a commit with the same or `gitswarm stack resume` solves it
)

// Finding is one thing to say about a compose file.
type Finding struct {
	Rule    string `cbor:"1,keyasint,omitempty"` // key path or policy rule: "services.web.privileged"
	Class   Class  `cbor:"2,keyasint,omitempty"`
	Service string `cbor:"3,keyasint,omitempty"`
	File    string `cbor:"4,keyasint,omitempty"` // relative to the tree
	Line    int    `cbor:"5,keyasint,omitempty"` // from 1; 0 if unknown
	Text    string `cbor:"6,keyasint,omitempty"` // what is wrong, and the remedy

	Code FindingCode `cbor:"-"` // set for findings that code reacts to; not stored
}

// A FindingCode identifies a kind of finding, so that logic never depends on message text.
type FindingCode uint8

// Finding codes. Most findings have none.
const (
	FindingUnsetVariable FindingCode = iota + 1 // a variable has neither a value nor a default
	FindingMissingFile                          // the file of a secret or config is not in the repository
	FindingNotDecrypted                         // an encrypted file was not validated for lack of its key
)

// GrantRemedy begins the remedy in the text of a violation that a grant can lift. Previews, which
// get no grants, replace the remedy.
const GrantRemedy = "; remove it, or grant it"

// Class is what becomes of a compose key, or of what offends against a rule.
type Class string

// The classes of keys and offences.
const (
	Honoured Class = "honoured"
	Audited  Class = "audited" // counted, and told only to who asks: a rule on trial
	Warned   Class = "warned"
	Refused  Class = "refused"
)

// ManualRollback begins Quarantined.Why if an operator rolled the content back. Entries from before
// ChangeLevel record nothing else that distinguishes this from a failed rollout, so the text must not change.
const ManualRollback = "rolled back"

// Quarantined is content that failed and is not tried again.
type Quarantined struct {
	Content  Digest    `cbor:"1,keyasint,omitempty"`
	Revision Revision  `cbor:"2,keyasint,omitempty"`
	Why      string    `cbor:"3,keyasint,omitempty"`
	At       time.Time `cbor:"4,keyasint,omitzero"`

	Manual bool `cbor:"360,keyasint,omitempty" json:",omitempty"` // read it with IsManual
}

// IsManual reports whether an operator rolled the content back, as opposed to a rollout that failed.
func (q Quarantined) IsManual() bool { return q.Manual || strings.HasPrefix(q.Why, ManualRollback) }

// Phase is where a rollout is. Status, exit codes, commit statuses and metrics
// all show this one value.
type Phase string

// The phases of a rollout.
const (
	PhaseNone        Phase = ""
	PhaseWaiting     Phase = "waiting"      // nothing is touched until it can work
	PhaseProgressing Phase = "progressing"  // from the first touch on
	PhasePaused      Phase = "paused"       // failed with failure_action: pause; a commit, rollback or retry goes on
	PhaseRollingBack Phase = "rolling-back" // on the way to Healthy
	PhaseHealthy     Phase = "healthy"      // done: converged
	PhaseFailed      Phase = "failed"       // done: a first revision or a rollback failed; nothing more is touched
	PhaseRolledBack  Phase = "rolled-back"  // done: converged on Healthy
	PhaseSuperseded  Phase = "superseded"   // done: a newer revision took over
)

// Ended reports whether the rollout is over.
func (p Phase) Ended() bool {
	switch p {
	case PhaseNone, PhaseHealthy, PhaseFailed, PhaseRolledBack, PhaseSuperseded:
		return true
	}
	return false
}

// Rollout is a Plan carried out over time. It holds only what the tasks do not
// tell: whoever leads next reads the rest from them.
type Rollout struct {
	ID       uint64           `cbor:"1,keyasint,omitempty"` // grows by one with each rollout of the stack
	From     Rendered         `cbor:"2,keyasint,omitempty"` // Healthy when it began
	To       Rendered         `cbor:"3,keyasint,omitempty"`
	Phase    Phase            `cbor:"4,keyasint,omitempty"`
	Began    time.Time        `cbor:"5,keyasint,omitzero"`
	Touched  time.Time        `cbor:"6,keyasint,omitzero"` // when the first task was touched
	Turned   time.Time        `cbor:"7,keyasint,omitzero"` // when PhaseRollingBack was entered
	Over     time.Time        `cbor:"8,keyasint,omitzero"`
	Why      string           `cbor:"9,keyasint,omitempty"`  // what failed, or what it waits for
	Opened   time.Time        `cbor:"10,keyasint,omitzero"`  // windows and deadlines count from here at the earliest: a new leader sets it, and one whose clock was put forward
	Failed   map[string]int   `cbor:"11,keyasint,omitempty"` // failures by service, of tasks already forgotten
	Groups   []string         `cbor:"12,keyasint,omitempty"` // rollback groups that are rolling back; nil means every one
	Dirty    map[string]int   `cbor:"13,keyasint,omitempty"` // slots that differed when it began, by service: the base of max_failure_ratio
	Operator string           `cbor:"14,keyasint,omitempty"` // who asked for it, if not a commit: "restart shop/web by ana"
	FailedBy string           `cbor:"15,keyasint,omitempty"` // the slot that failed it: "web.1"
	Jobs     map[string]Phase `cbor:"16,keyasint,omitempty"` // job services that have ended in this rollout
	Again    time.Time        `cbor:"17,keyasint,omitzero"`  // ended by the environment alone: tried again from here on

	Restarts map[string]uint64 `cbor:"18,keyasint,omitempty"` // StackRecord.Generation when it began

	Analyses []Analysis `cbor:"19,keyasint,omitempty"` // by service

	PreStart  []PreStartResult `cbor:"240,keyasint,omitempty"` // oldest first
	Completed []CompletedStep  `cbor:"241,keyasint,omitempty"` // carried over from one rollout to the next

	Handover Handover `cbor:"370,keyasint,omitzero" json:",omitzero"`

	// Withdrawn means that it failed only because another stack did. It begins again when that one recovers.
	Withdrawn bool `cbor:"371,keyasint,omitempty" json:",omitempty"`

	Verifications []Verification `cbor:"470,keyasint,omitempty" json:",omitempty"` // by service
}

// Ended is a rollout that is over.
type Ended struct {
	ID       uint64    `cbor:"1,keyasint,omitempty"`
	To       Rendered  `cbor:"2,keyasint,omitempty"`
	Phase    Phase     `cbor:"3,keyasint,omitempty"`
	Began    time.Time `cbor:"4,keyasint,omitzero"`
	Over     time.Time `cbor:"5,keyasint,omitzero"`
	Why      string    `cbor:"6,keyasint,omitempty"`
	Operator string    `cbor:"7,keyasint,omitempty"`

	Analyses []Analysis `cbor:"8,keyasint,omitempty"` // by service

	PreStart []PreStartResult `cbor:"240,keyasint,omitempty"` // oldest first
}

// Endpoint is where a service is reached: its virtual addresses and published
// ports, kept while any revision names the service.
type Endpoint struct {
	Service ServiceID    `cbor:"1,keyasint,omitempty"`
	Mode    EndpointMode `cbor:"2,keyasint,omitempty"`
	VIPs    []Address    `cbor:"3,keyasint,omitempty"` // by network; empty for dnsrr
	Ports   []Port       `cbor:"4,keyasint,omitempty"` // in mode ingress, Published filled in
	Fixed   []Address    `cbor:"5,keyasint,omitempty"` // that its task has by its compose file: no other gets them

	PortNames []PortName   `cbor:"10,keyasint,omitempty"` // by name
	Callers   Callers      `cbor:"11,keyasint,omitempty"`
	Routes    []Route      `cbor:"12,keyasint,omitempty"` // by name
	Names     []string     `cbor:"13,keyasint,omitempty"` // further ones, on all its networks
	Older     []OlderPorts `cbor:"14,keyasint,omitempty"` // of Routes and Ports; by spec
	Stopping  Stopping     `cbor:"61,keyasint,omitzero"`  // of all of its tasks, whatever they were made of

	Withheld []Alias `cbor:"370,keyasint,omitempty" json:",omitempty"` // of its tasks, while another stack serves them
}

// Event is one thing that happened, for `gitswarm events`.
type Event struct {
	Index    uint64    `cbor:"1,keyasint,omitempty"`
	At       time.Time `cbor:"2,keyasint,omitzero"`
	Kind     string    `cbor:"3,keyasint,omitempty"` // "rollout", "task", "stack", "source", "node", "volume", "backup", "network", "operator"
	Stack    StackName `cbor:"4,keyasint,omitempty"`
	Service  string    `cbor:"5,keyasint,omitempty"`
	Slot     int       `cbor:"6,keyasint,omitempty"`
	Task     TaskID    `cbor:"7,keyasint,omitempty"`
	Node     NodeID    `cbor:"8,keyasint,omitempty"`
	Revision Revision  `cbor:"9,keyasint,omitempty"`
	Text     string    `cbor:"10,keyasint,omitempty"` // past tense, for people

	By string `cbor:"285,keyasint,omitempty"` // who made the request; set only for the kind "audit"

	Source SourceID `cbor:"369,keyasint,omitempty" json:",omitempty"` // if the event is about a source; empty below ChangeLevel
}
