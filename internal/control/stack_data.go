package control

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// StackBackupRequest asks for a backup of all volumes of a stack, as one set.
type StackBackupRequest struct {
	Stack     swarm.StackName
	Temporary bool // see swarm.Backup
	DryRun    bool
}

// StackBackup describes a backup of all volumes of a stack.
type StackBackup struct {
	Stack   string        `json:"stack"`
	ID      string        `json:"id,omitempty" doc:"ID of the set; absent in a dry run"`
	Volumes []string      `json:"volumes"`
	Stops   []string      `json:"stops,omitempty" doc:"services that are stopped for the backup"`
	Skipped []SkippedData `json:"skipped,omitempty"`
}

// SkippedData is data of a stack that a backup or restore of the stack does not cover.
type SkippedData struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// StackRestoreRequest asks for all volumes of a stack to be restored together.
type StackRestoreRequest struct {
	Stack swarm.StackName
	From  swarm.StackName // stack whose backups are restored; defaults to Stack
	ID    string          // of a set of backups or of a restore to undo; defaults to each volume's default backup

	SkipVerify   bool
	SkipPreStart bool
	AllowPreview bool
	Mask         bool // see RestoreRequest
	DryRun       bool

	Point Point // in place of ID
}

// StackRestore describes a restore of all volumes of a stack.
type StackRestore struct {
	Stack   string           `json:"stack"`
	From    string           `json:"from,omitempty" doc:"stack that the data comes from, if it is another one"`
	ID      string           `json:"id,omitempty" doc:"the set of its restores, and the ID that undoes it; absent in a dry run"`
	Volumes []RestoredVolume `json:"volumes"`
	Skipped []SkippedData    `json:"skipped,omitempty"`
	Notes   []string         `json:"notes,omitempty"`
	Stopped bool             `json:"stopped,omitempty" doc:"the stack is stopped, and stays so"`

	NeedsBackup bool `json:"needsBackup,omitempty" doc:"in a dry run: a volume of the other stack has no backup from the last day"`

	Point *PlannedPoint `json:"point,omitempty" doc:"present if the request has at or before"`
}

// RestoredVolume is the part of a StackRestore that concerns one volume, or some of its replicas.
type RestoredVolume struct {
	Volume   string     `json:"volume"`
	Replicas string     `json:"replicas,omitempty" doc:"numbers of the replicas that get the data, such as 2 or 1-3"`
	Node     string     `json:"node,omitempty" doc:"hostname of the node that the volume is restored to"`
	Source   string     `json:"source" doc:"volume that the copy belongs to"`
	Copy     string     `json:"copy,omitempty" doc:"ID of the copy; absent if a backup has yet to be taken"`
	Kind     string     `json:"kind,omitempty" doc:"kind of the copy, such as backup or aside"`
	Taken    *time.Time `json:"taken,omitempty" doc:"time of the copy's data"`
	Masked   bool       `json:"masked,omitempty" doc:"the copy passes through its volume's mask"`
	New      bool       `json:"new,omitempty" doc:"the volume has no data that the restore would set aside"`
}
