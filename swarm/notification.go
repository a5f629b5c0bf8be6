package swarm

import "time"

// Notification is a notification about an event in the cluster, such as a failed rollout or a lost node.
type Notification struct {
	At       time.Time         `cbor:"1,keyasint,omitzero"`
	Event    NotificationEvent `cbor:"2,keyasint,omitempty"`
	Stack    StackName         `cbor:"3,keyasint,omitempty"` // the subject is one of Stack, Node and Source
	Node     string            `cbor:"4,keyasint,omitempty"` // hostname or node ID
	Source   SourceID          `cbor:"5,keyasint,omitempty"`
	Revision Revision          `cbor:"6,keyasint,omitempty"`
	Author   string            `cbor:"7,keyasint,omitempty"`
	Why      string            `cbor:"8,keyasint,omitempty"`  // reason; may quote container output
	Plan     string            `cbor:"9,keyasint,omitempty"`  // plan to pass to `gitswarm approve`
	Again    bool              `cbor:"10,keyasint,omitempty"` // with NewsHealthy: this is a recovery from a problem that was notified earlier

	Environment string `cbor:"260,keyasint,omitempty"` // of Stack or Source

	CronJob string `cbor:"210,keyasint,omitempty"` // service in Stack, if the notification is about its cron job

	Data DataSubject `cbor:"211,keyasint,omitzero"` // set if the notification is about a backup, restore or standby copy

	FloatingIP string `cbor:"230,keyasint,omitempty"` // the address, if the alert is about it

	Problem ProblemSubject `cbor:"330,keyasint,omitzero"` // the problem that began or, with NewsHealthy, ended

	Change ChangeSubject `cbor:"370,keyasint,omitzero" json:",omitzero"` // set if the notification is about a deployment
}

// ChangeSubject identifies the change that a notification is about.
type ChangeSubject struct {
	ID   string `cbor:"1,keyasint,omitempty"` // such as "c-42"
	Kind string `cbor:"2,keyasint,omitempty"`
	By   string `cbor:"3,keyasint,omitempty"` // empty for the cluster
}

// ProblemSubject identifies the problem that a notification is about. None of its fields quotes container output.
type ProblemSubject struct {
	Code     string `cbor:"1,keyasint,omitempty"`
	Severity string `cbor:"2,keyasint,omitempty"`
	Subject  string `cbor:"3,keyasint,omitempty"`
	Summary  string `cbor:"4,keyasint,omitempty"` // empty if the other fields of the notification describe the problem
	Command  string `cbor:"5,keyasint,omitempty"`
	Affects  string `cbor:"6,keyasint,omitempty"` // its consequences, for people
}

// DataSubject identifies what a notification about data safety refers to.
type DataSubject struct {
	Kind   string `cbor:"1,keyasint,omitempty"` // for example "backup" or "standby copy"
	Volume string `cbor:"2,keyasint,omitempty"` // as in VolumeID.Shown; empty for a backup of the cluster's state
	Target string `cbor:"3,keyasint,omitempty"` // backup target, for a backup of the cluster's state
	Detail string `cbor:"4,keyasint,omitempty"` // ages, data loss and advice; never quotes container output

	Image string `cbor:"225,keyasint,omitempty"` // name, if the notification is about the copies of a ClusterImage
}

// NotificationEvent classifies notifications by the action they call for.
type NotificationEvent string

// The events that trigger a notification.
const (
	NewsRolledBack NotificationEvent = "rolled-back" // a rollout failed and the last healthy revision is running again
	NewsFailed     NotificationEvent = "failed"      // a rollout failed and could not be rolled back
	NewsRefused    NotificationEvent = "refused"     // a commit was rejected by policy or is invalid
	NewsApproval   NotificationEvent = "approval"    // a commit is waiting for `gitswarm approve`
	NewsWaiting    NotificationEvent = "waiting"     // a commit has been waiting for minutes for an image, capacity or a port
	NewsHealthy    NotificationEvent = "healthy"     // a rollout succeeded, or a problem was resolved
	NewsDegraded   NotificationEvent = "degraded"    // a stack lost replicas outside a rollout
	NewsDown       NotificationEvent = "down"        // a stack lost an entire service outside a rollout
	NewsNodeLost   NotificationEvent = "node-lost"   // a node is unreachable
	NewsUnreadable NotificationEvent = "unreadable"  // a source cannot be read

	NewsCronFailed  NotificationEvent = "cron-failed"  // a scheduled run failed
	NewsCronOverdue NotificationEvent = "cron-overdue" // a run was still active when the next one was due, or cannot start

	NewsBackupFailed  NotificationEvent = "backup-failed"  // a backup of a volume or of the cluster's state failed, or was not uploaded
	NewsBackupOverdue NotificationEvent = "backup-overdue" // a scheduled backup or restore drill has not completed in time
	NewsBackupAtRisk  NotificationEvent = "backup-at-risk" // the newest backup is only on the volume's own node or on a lost node
	NewsDrillFailed   NotificationEvent = "drill-failed"   // a backup did not pass its restore drill
	NewsRestoring     NotificationEvent = "restoring"      // a volume is being restored
	NewsRestoreFailed NotificationEvent = "restore-failed" // a restore failed
	NewsStandbyStale  NotificationEvent = "standby-stale"  // a standby copy is missing or has fallen behind
	NewsImageAtRisk   NotificationEvent = "image-at-risk"  // a built or pushed image is on one node or on none
	NewsFailover      NotificationEvent = "failover"       // a service started from its standby copy

	NewsUpdateFailed NotificationEvent = "update-failed" // image updates cannot be checked or proposed

	NewsKVLimit NotificationEvent = "kv-limit" // a stack is near a limit of the key-value store, or has exceeded one

	// Problems that have no event of their own are sent under the name of their severity.
	NewsCritical NotificationEvent = "critical"
	NewsWarning  NotificationEvent = "warning"
	NewsInfo     NotificationEvent = "info" // only for receivers that list it
)

// NewsEvents returns all events in the order in which they are documented.
func NewsEvents() []NotificationEvent {
	return []NotificationEvent{
		NewsRolledBack, NewsFailed, NewsRefused, NewsApproval, NewsWaiting, NewsHealthy, NewsDegraded, NewsDown,
		NewsNodeLost, NewsUnreadable, NewsCronFailed, NewsCronOverdue,
		NewsBackupFailed, NewsBackupOverdue, NewsBackupAtRisk, NewsDrillFailed, NewsRestoring, NewsRestoreFailed,
		NewsStandbyStale, NewsImageAtRisk, NewsFailover, NewsUpdateFailed, NewsKVLimit,
		NewsCritical, NewsWarning, NewsInfo,
	}
}

// Receiver is a destination for notifications: a webhook, a Slack channel or email recipients.
//
// URL, Headers and Password are secret. They exist only in the Raft log and snapshots, both
// encrypted, and in the managers' memory.
type Receiver struct {
	Name     string       `cbor:"1,keyasint,omitempty"`
	Kind     ReceiverKind `cbor:"2,keyasint,omitempty"`
	URL      string       `cbor:"3,keyasint,omitempty"`
	Headers  []NewsHeader `cbor:"4,keyasint,omitempty"` // webhook: extra request headers
	Body     string       `cbor:"5,keyasint,omitempty"` // webhook: body template; empty means the default JSON
	From     string       `cbor:"6,keyasint,omitempty"` // email: sender
	To       []string     `cbor:"7,keyasint,omitempty"` // email: recipients
	Password string       `cbor:"8,keyasint,omitempty"` // email: SMTP password

	On      []NotificationEvent `cbor:"20,keyasint,omitempty"` // events to send; empty means all
	Stacks  []string            `cbor:"21,keyasint,omitempty"` // stack patterns such as "shop-*"; empty means all stacks, nodes and sources
	Reasons bool                `cbor:"22,keyasint,omitempty"` // include failure reasons in notifications
	Created time.Time           `cbor:"23,keyasint,omitzero"`
}

// NewsHeader is an HTTP header added to webhook requests. Its Value is secret.
type NewsHeader struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Value string `cbor:"2,keyasint,omitempty"`
}

// ReceiverStatus is a receiver together with its delivery status.
type ReceiverStatus struct {
	Receiver

	Waiting int    // number of undelivered notifications
	Problem string // last delivery error; known only to the leader
}

// ReceiverKind is the delivery method of a receiver.
type ReceiverKind string

// The receiver kinds.
const (
	ReceiverWebhook ReceiverKind = "webhook" // JSON over HTTP
	ReceiverSlack   ReceiverKind = "slack"   // Slack's incoming webhook format, which other chat services also accept
	ReceiverEmail   ReceiverKind = "email"

	// ReceiverHeartbeat gets no notifications. The leader requests its URL periodically, so that a dead
	// man's switch can alert when the cluster itself fails. It needs ConditionsLevel.
	ReceiverHeartbeat ReceiverKind = "heartbeat"
)

// Told is the cluster's notification state: what has already been notified and what is still
// queued. A cluster has a single Told record.
type Told struct {
	States  map[string]string `cbor:"1,keyasint,omitempty"` // last notified state by subject, such as "stack shop" or "node n1"
	Boxes   map[string]Outbox `cbor:"2,keyasint,omitempty"` // outboxes by receiver name
	Version uint64            `cbor:"3,keyasint,omitempty"` // Raft index of the last change; commands based on an older version are stale
}

// Outbox is a receiver's queue of undelivered notifications, oldest first.
type Outbox struct {
	News []Notification `cbor:"1,keyasint,omitempty"`
	More int            `cbor:"2,keyasint,omitempty"` // notifications dropped because the queue was full
	Sent uint64         `cbor:"3,keyasint,omitempty"` // number of messages delivered; also the sequence number of the next message

	// Leaving is the number of notifications that the in-flight message covers, including dropped
	// ones. The receiver may already have that message, so a retry sends the same content with the
	// same ID.
	Leaving int `cbor:"4,keyasint,omitempty"`
}
