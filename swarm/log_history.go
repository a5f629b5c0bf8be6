package swarm

import (
	"cmp"
	"time"
)

// LogOwner says whose logs a task writes. Nodes store it with the logs, which outlive the task and
// the stack's record, so that access control still applies to them.
type LogOwner struct {
	Key    string   `cbor:"1,keyasint,omitempty" json:"key,omitempty"`    // see StackRecord.LogKey; never empty
	Source SourceID `cbor:"2,keyasint,omitempty" json:"source,omitempty"` // see StackRecord.Of
}

// LogOwner returns the owner of the logs that the stack's tasks write.
func (r StackRecord) LogOwner() LogOwner {
	return LogOwner{Key: cmp.Or(r.LogKey, string(r.Name)), Source: r.Of()}
}

// ServiceRename says that a service of a stack continues another one, whose logs it shows as its own.
type ServiceRename struct {
	From string `cbor:"1,keyasint,omitempty"`
	To   string `cbor:"2,keyasint,omitempty"`
}

// LogSelector selects the logs of a stack, including those of tasks that no longer exist. A log
// belongs to the stack if it has the Key, or if it was written under the name Stack for one of the
// Sources.
type LogSelector struct {
	Key       string     `cbor:"1,keyasint,omitempty"` // empty if the stack was removed
	Stack     StackName  `cbor:"2,keyasint,omitempty"`
	Sources   []SourceID `cbor:"3,keyasint,omitempty"`
	AnySource bool       `cbor:"4,keyasint,omitempty"` // instead of Sources

	Service string `cbor:"5,keyasint,omitempty"` // name within the stack; empty selects all services
	Slot    int    `cbor:"6,keyasint,omitempty"` // with Service; 0 selects all replicas
	Task    TaskID `cbor:"7,keyasint,omitempty"` // selected whatever Service and Slot say
}

// LogGap is a time range in which a node no longer has a service's lines.
type LogGap struct {
	Service ServiceID    `cbor:"1,keyasint,omitempty"`
	Reason  LogGapReason `cbor:"2,keyasint,omitempty"`
	From    time.Time    `cbor:"3,keyasint,omitzero"` // zero if unknown
	To      time.Time    `cbor:"4,keyasint,omitzero"`
}

// LogGapReason says why lines are gone.
type LogGapReason string

// The reasons for a LogGap.
const (
	LogExpired LogGapReason = "expired" // older than the retention period
	LogEvicted LogGapReason = "evicted" // removed for the size limit or under disk pressure
	LogRotated LogGapReason = "rotated" // rotated away without being archived
	LogDamaged LogGapReason = "damaged" // in a file that cannot be read
)
