package store

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command is one entry of the raft log: exactly one of its pointers is set, apart from Change.
// Apply writes the values it carries and decides nothing.
type Command struct {
	At time.Time `cbor:"1,keyasint,omitzero"`  // the cluster's time becomes max(last, At); Propose sets it unless it is
	By string    `cbor:"2,keyasint,omitempty"` // the person who asked, or empty for the cluster itself

	// Term, if set, is the only Raft term in which the command may be proposed, by that term's leader.
	Term uint64 `cbor:"3,keyasint,omitempty"`

	// Change accompanies a command that is recorded as a change; see Store.Recorded.
	Change *changelog.Request `cbor:"360,keyasint,omitempty"`

	UpdateJoints *UpdateJoints `cbor:"387,keyasint,omitempty"` // the leader

	SettleChange *changelog.Settlement `cbor:"361,keyasint,omitempty"` // the leader

	PutSource    *swarm.Source      `cbor:"10,keyasint,omitempty"` // operator
	RemoveSource *swarm.SourceID    `cbor:"11,keyasint,omitempty"` // operator
	SawSource    *SawSource         `cbor:"12,keyasint,omitempty"` // gitsync
	AcceptStacks *AcceptStacks      `cbor:"13,keyasint,omitempty"` // gitsync
	Decide       *Decide            `cbor:"14,keyasint,omitempty"` // reconciler, allocator, scheduler
	ReportStatus *ReportStatus      `cbor:"15,keyasint,omitempty"` // agents
	PutNode      *swarm.Node        `cbor:"16,keyasint,omitempty"` // By set: an operator's Availability, Role, Labels, as far as they are set (none: no labels); else the dispatcher's State, Description, or with no State the Issuer
	Operate      *Operate           `cbor:"17,keyasint,omitempty"` // operator
	PutGrants    *PutGrants         `cbor:"18,keyasint,omitempty"` // operator
	DropVolumes  []swarm.KeptVolume `cbor:"19,keyasint,omitempty"` // operator, or time; once more, with Dropped, when the node has removed them
	Lead         *Lead              `cbor:"20,keyasint,omitempty"` // a new leader begins
	PutCluster   *swarm.Cluster     `cbor:"21,keyasint,omitempty"` // operator; its Version is the one it was made from
	RemoveNode   *swarm.NodeID      `cbor:"22,keyasint,omitempty"` // operator; the node's certificate is worth nothing from then on
	PutToken     *swarm.UserToken   `cbor:"23,keyasint,omitempty"` // operator
	DropToken    *string            `cbor:"24,keyasint,omitempty"` // operator, or time

	PutNetwork  *swarm.AllocatedNetwork `cbor:"25,keyasint,omitempty"` // operator, or gitsync; of the cluster's own
	DropNetwork *swarm.NetworkID        `cbor:"26,keyasint,omitempty"` // operator, or gitsync; likewise

	PutRegistry  *swarm.Registry `cbor:"110,keyasint,omitempty"` // operator
	DropRegistry *string         `cbor:"111,keyasint,omitempty"` // operator; its Host

	PutImage  *swarm.ClusterImage `cbor:"225,keyasint,omitempty"` // the leader
	DropImage *swarm.Digest       `cbor:"226,keyasint,omitempty"` // the leader; its Manifest

	PutAgeKey  *AgeKey         `cbor:"112,keyasint,omitempty"` // operator, or the leader; of files in git
	DropAgeKey *string         `cbor:"113,keyasint,omitempty"` // time; its Recipient
	PutSecret  *ExternalSecret `cbor:"114,keyasint,omitempty"` // operator; of external secrets and configs
	DropSecret *ExternalSecret `cbor:"115,keyasint,omitempty"` // operator; its Kind and Name

	PutVariables *PutVariables `cbor:"255,keyasint,omitempty"` // operator
	PutGenerated *PutGenerated `cbor:"530,keyasint,omitempty"` // operator, or time

	PutBackup  *swarm.Backup `cbor:"130,keyasint,omitempty"` // the leader: it begins, or has ended
	DropBackup *swarm.Backup `cbor:"131,keyasint,omitempty"` // the leader, once its file is gone; its Volume and ID

	MoveVolumes *MoveVolumes      `cbor:"120,keyasint,omitempty"` // operator, then the leader
	PutVolume   *swarm.KeptVolume `cbor:"121,keyasint,omitempty"` // operator; of the cluster, or of another stack
	PutRestore  *swarm.Restore    `cbor:"132,keyasint,omitempty"` // operator, then the leader
	DropRestore *swarm.Restore    `cbor:"133,keyasint,omitempty"` // time; its Volume and ID

	PutCertificate  *swarm.HostCertificate `cbor:"150,keyasint,omitempty"` // the leader, or an operator; its Version is the one it was made from
	DropCertificate *swarm.HostCertificate `cbor:"151,keyasint,omitempty"` // likewise
	PutIssuer       *Issuer                `cbor:"152,keyasint,omitempty"` // the leader; likewise

	PutReceiver  *swarm.Receiver `cbor:"170,keyasint,omitempty"` // operator; of news
	DropReceiver *string         `cbor:"171,keyasint,omitempty"` // operator; its Name
	Tell         *swarm.Told     `cbor:"172,keyasint,omitempty"` // the leader: what changes of it; its Version is the one it was made from

	NoteInputs *NoteInputs `cbor:"80,keyasint,omitempty"` // gitsync

	UpdateBuilds *UpdateBuilds `cbor:"215,keyasint,omitempty"` // the leader

	NoteForge *NoteForge `cbor:"190,keyasint,omitempty"` // the leader

	PutImageUpdates *PutImageUpdates `cbor:"235,keyasint,omitempty"` // the leader

	Audit *swarm.Event `cbor:"285,keyasint,omitempty"` // the API: who made a request

	KeepAudits bool                `cbor:"375,keyasint,omitempty"` // with Audit: none is evicted from now on
	Archive    *changelog.Archival `cbor:"376,keyasint,omitempty"` // the leader

	SetIdle *SetIdle `cbor:"200,keyasint,omitempty"` // the leader, or for whom a preview is to start again

	SetPreviewAccess *previewenv.AccessUpdate `cbor:"500,keyasint,omitempty"` // operator, or the leader
	UpdatePreview    *previewenv.Update       `cbor:"501,keyasint,omitempty"` // the leader, or an operator's reset

	PutWindow  *continuous.Window `cbor:"510,keyasint,omitempty"` // the leader
	DropWindow *continuous.Window `cbor:"511,keyasint,omitempty"` // the leader, or an operator; only its key counts

	PutRefreshes *PutRefreshes `cbor:"261,keyasint,omitempty"` // the leader

	Separate        *Separate `cbor:"600,keyasint,omitempty"` // the leader
	EncryptNetworks *bool     `cbor:"601,keyasint,omitempty"` // operator: the default, also for the networks that exist
	LogOut          *LogOut   `cbor:"602,keyasint,omitempty"` // a user

	AdoptVolume *AdoptVolume `cbor:"160,keyasint,omitempty"` // operator

	Abandon []copies.Abandonment `cbor:"167,keyasint,omitempty"` // operator; alone, or with DropVolumes

	AbandonDirectory *hostdir.Directory `cbor:"366,keyasint,omitempty"` // operator
	AdoptDirectory   *hostdir.Adoption  `cbor:"367,keyasint,omitempty"` // operator

	KeepVolumes []swarm.VolumeID `cbor:"161,keyasint,omitempty"` // the leader: orphans that are needed again, and no longer expire

	AmendBackup      *AmendBackup        `cbor:"134,keyasint,omitempty"` // the leader
	PutDrillHistory  *PutDrillHistory    `cbor:"331,keyasint,omitempty"` // the leader
	PutBackupTarget  *swarm.BackupTarget `cbor:"135,keyasint,omitempty"` // operator
	DropBackupTarget *string             `cbor:"136,keyasint,omitempty"` // operator; its Name
	PutStateBackup   *swarm.StateBackup  `cbor:"137,keyasint,omitempty"` // the leader
	ImportBackups    *ImportBackups      `cbor:"139,keyasint,omitempty"` // the leader
	UpdateStandby    *UpdateStandby      `cbor:"138,keyasint,omitempty"` // the leader

	WriteKV      *writeKV         `cbor:"300,keyasint,omitempty"` // the leader, through Store.WriteKV
	DropKeyspace *swarm.StackName `cbor:"301,keyasint,omitempty"` // operator, or time; ignored while the stack exists
}

// SawSource records that a source answered, or why it did not.
type SawSource struct {
	Source swarm.SourceID     `cbor:"1,keyasint,omitempty"`
	Status swarm.SourceStatus `cbor:"2,keyasint,omitempty"`
}

// AcceptStacks is what one commit of a source gave, stack by stack. Stacks
// that the commit did not touch are not in it.
type AcceptStacks struct {
	Source swarm.SourceID     `cbor:"1,keyasint,omitempty"`
	Status swarm.SourceStatus `cbor:"2,keyasint,omitempty"`
	Stacks []AcceptStack      `cbor:"3,keyasint,omitempty"` // by name

	AutomaticDrills bool `cbor:"130,keyasint,omitempty"` // for the stacks that the command creates
	LogKeys         bool `cbor:"350,keyasint,omitempty"` // stacks that the command creates or renames get a LogKey

	ScaleEnds []ScaleEnds `cbor:"375,keyasint,omitempty"`

	Preview *previewenv.Record `cbor:"500,keyasint,omitempty"` // whose request the stacks were rendered from
}

// AcceptStack is one stack of a commit. With a Problem, Head is kept and
// nothing else changes; without one, Head becomes Accepted (or, if the commit
// removed the stack, its removal begins).
type AcceptStack struct {
	Name     swarm.StackName `cbor:"1,keyasint,omitempty"`
	Was      swarm.StackName `cbor:"2,keyasint,omitempty"` // its record and tasks move from that name
	Path     string          `cbor:"3,keyasint,omitempty"`
	Head     swarm.Rendered  `cbor:"4,keyasint,omitempty"` // Content is empty if it was refused or removed
	Problem  *swarm.Problem  `cbor:"5,keyasint,omitempty"`
	Warnings []swarm.Finding `cbor:"6,keyasint,omitempty"`
	Removed  bool            `cbor:"7,keyasint,omitempty"`
	Rescale  []string        `cbor:"8,keyasint,omitempty"` // services whose scale by an operator ends at once
	Version  uint64          `cbor:"9,keyasint,omitempty"` // StackRecord.Version that it was judged on; a later one voids the command; 0 asks for none

	Inputs swarm.Inputs `cbor:"80,keyasint,omitzero"` // of Head

	Released bool `cbor:"240,keyasint,omitempty"` // Head has passed its gate
	Gated    bool `cbor:"500,keyasint,omitempty"` // Head waits for other stacks of its preview
	Retry    bool `cbor:"375,keyasint,omitempty"` // Head leaves the quarantine

	// KeepsBuildFailure means that Head is unbuilt, and needs a build that the stack's problem reports as failed.
	KeepsBuildFailure bool `cbor:"393,keyasint,omitempty"`

	Joint swarm.Joint `cbor:"387,keyasint,omitzero"` // of Head; zero leaves the record's as it is

	KeepsSpread bool `cbor:"130,keyasint,omitempty"` // sets StackRecord.KeepsSpread if Head is a new revision

	Transfer *swarm.Transfer `cbor:"161,keyasint,omitempty"` // that Head needs

	Generated *PutGenerated `cbor:"530,keyasint,omitempty"` // the values that Head was rendered with, if they are not stored yet

	Variables *FollowVariables `cbor:"520,keyasint,omitempty"` // takes back those that Head was refused with

	Applied *swarm.Applied `cbor:"140,keyasint,omitempty"` // by hand, and by whom; the command's Source is empty then
	Preview *swarm.Preview `cbor:"160,keyasint,omitempty"` // it is one of a pull request; likewise
}

// NoteInputs records what stacks were read from, and what this build would make
// of them. What runs, and why, stays as it is.
type NoteInputs struct {
	Stacks []StackInputs `cbor:"1,keyasint,omitempty"`
}

// StackInputs is one stack of NoteInputs.
type StackInputs struct {
	Name    swarm.StackName `cbor:"1,keyasint,omitempty"`
	Inputs  swarm.Inputs    `cbor:"2,keyasint,omitempty"`
	Reread  *swarm.Reread   `cbor:"3,keyasint,omitempty"` // nil: there is no difference
	Version uint64          `cbor:"4,keyasint,omitempty"` // StackRecord.Version that it was judged on: a stack with a later one is passed over
}

// SetIdle stops previews that nobody asks for, or starts them again. Stacks that are no
// previews, or are so already, stay as they are.
type SetIdle struct {
	Stacks []swarm.StackName `cbor:"1,keyasint,omitempty"`
	Idle   bool              `cbor:"2,keyasint,omitempty"`
	Index  uint64            `cbor:"3,keyasint,omitempty"` // with Idle: stacks that anybody but the reconciler has changed since stay as they are
	Why    string            `cbor:"4,keyasint,omitempty"` // for people
}

// NoteForge records what was done for a source's pull requests, and what its forge refuses.
type NoteForge struct {
	Source swarm.SourceID `cbor:"1,keyasint,omitempty"`
	Set    []swarm.Review `cbor:"2,keyasint,omitempty"` // new or changed
	Ended  []int          `cbor:"3,keyasint,omitempty"` // pull requests that are no longer open

	Unreviewed *string `cbor:"4,keyasint,omitempty"` // in place of the source's; nil: it stays
	Unreported *string `cbor:"5,keyasint,omitempty"` // likewise

	Statuses *swarm.StatusProgress `cbor:"370,keyasint,omitempty"` // likewise

	PreviewContext string `cbor:"520,keyasint,omitempty"` // empty: it stays
}

// Decide is a Decision with what the allocator and the scheduler added.
type Decide struct {
	Decision      swarm.Decision           `cbor:"1,keyasint,omitempty"`
	Networks      []swarm.AllocatedNetwork `cbor:"2,keyasint,omitempty"` // new or changed
	DropNetworks  []swarm.NetworkID        `cbor:"3,keyasint,omitempty"`
	Endpoints     []swarm.Endpoint         `cbor:"4,keyasint,omitempty"` // new or changed
	DropEndpoints []swarm.ServiceID        `cbor:"5,keyasint,omitempty"`
	Volumes       []swarm.KeptVolume       `cbor:"6,keyasint,omitempty"` // new or changed

	EndScale []string `cbor:"375,keyasint,omitempty"` // services whose StackRecord.ScaleEnds have become healthy

	// Evict is the ID of the rollout that makes room in a full history. Without it, the oldest one does.
	Evict uint64 `cbor:"376,keyasint,omitempty"`

	// Undisturbed voids the decision if one of these tasks has ended, or was asked to stop or reload.
	Undisturbed []swarm.TaskID `cbor:"7,keyasint,omitempty"`

	ServiceRenames []swarm.ServiceRename `cbor:"350,keyasint,omitempty"` // of the rollout that the decision begins

	Givers []swarm.Endpoint `cbor:"370,keyasint,omitempty"` // of other stacks, without what Endpoints take over

	Variables *FollowVariables `cbor:"520,keyasint,omitempty" json:",omitempty"` // of a rollout that turns

	HostDirectories hostdir.Update `cbor:"365,keyasint,omitzero" json:",omitzero"`
}

// ReportStatus is what agents said of their tasks.
type ReportStatus struct {
	Tasks []TaskReport `cbor:"1,keyasint,omitempty"`
}

// TaskReport is what an agent said of one task.
type TaskReport struct {
	Task   swarm.TaskID     `cbor:"1,keyasint,omitempty"`
	Status swarm.TaskStatus `cbor:"2,keyasint,omitempty"`
}

// Operate is an operator's word on a stack. Exactly one field beside Stack is
// set, but Approve stands alone: it speaks of every stack whose Problem names
// that plan.
type Operate struct {
	Stack    swarm.StackName `cbor:"1,keyasint,omitempty"`
	Suspend  *string         `cbor:"2,keyasint,omitempty"` // why; empty resumes
	Scale    map[string]int  `cbor:"3,keyasint,omitempty"` // replicas by service
	Restart  []string        `cbor:"4,keyasint,omitempty"` // services
	Retry    bool            `cbor:"5,keyasint,omitempty"` // forget the quarantine of Head and accept it
	Rollback *swarm.Rendered `cbor:"6,keyasint,omitempty"` // accept this again, quarantine what is accepted now
	Approve  string          `cbor:"7,keyasint,omitempty"` // plan
	Accept   *swarm.Rendered `cbor:"8,keyasint,omitempty"` // `redeploy --pull`: the same commit, resolved anew

	Rebalance bool `cbor:"9,keyasint,omitempty"` // move replicas to emptier nodes, once

	Stop  bool `cbor:"270,keyasint,omitempty"`
	Start bool `cbor:"271,keyasint,omitempty"`

	ScaleEnds []ScaleEnds `cbor:"375,keyasint,omitempty"` // accompanies an operation that accepts a revision

	Promote []string `cbor:"10,keyasint,omitempty"` // services whose canary ends now

	Expedite *Expedite `cbor:"240,keyasint,omitempty"`

	// EndApply returns a stack to git after a failed apply. It is the StackRecord.Version that this was decided on.
	EndApply uint64 `cbor:"393,keyasint,omitempty"`

	// CancelsHeld marks a Rollback of DefaultsLevel. It cancels a held commit, and changes the stored variables only
	// as specified in Variables.
	CancelsHeld bool `cbor:"520,keyasint,omitempty"`

	Variables *FollowVariables `cbor:"521,keyasint,omitempty"` // accompanies an operation that accepts a revision

	// Migrate accompanies Retry. It has the spec in Head of each service whose held migrations run now.
	Migrate map[string]swarm.Digest `cbor:"522,keyasint,omitempty"`

	// PastBlocked is only in the log entries of earlier releases; see rollBackVariables.
	PastBlocked bool `cbor:"11,keyasint,omitempty"`
}

// PutGrants replaces all grants.
type PutGrants struct {
	Grants []swarm.Grant `cbor:"1,keyasint,omitempty"`
}

// Lead opens a leader's term. Monitor windows that are open begin anew.
type Lead struct {
	Node    swarm.NodeID `cbor:"1,keyasint,omitempty"`
	Cluster string       `cbor:"2,keyasint,omitempty"` // random; the first one in the log names the cluster
}

// AdoptVolume makes the files that a node has reported the volume, whatever their stamp is.
type AdoptVolume struct {
	Volume  swarm.VolumeID `cbor:"1,keyasint,omitempty"`
	Node    swarm.NodeID   `cbor:"2,keyasint,omitempty"`
	Instead swarm.NodeID   `cbor:"3,keyasint,omitempty"` // the volume on this node is given up and set aside; may be empty
}
