package control

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// BackupTargets manages the locations in S3-compatible storage that hold backups.
type BackupTargets interface {
	List() []BackupTargetUsage // sorted by name
	Set(ctx context.Context, change BackupTargetChange, by string) (BackupTargetResult, error)
	Remove(ctx context.Context, name string, force bool, by string) error
	Key(ctx context.Context, name string) (string, error)
}

// BackupTargetChange adds or updates a backup target. Fields that are nil or empty keep their
// values.
type BackupTargetChange struct {
	Name string
	URL  string // s3://BUCKET/PREFIX; set if and only if the target is new
	Key  string // age identity of a new target; generated if empty

	Endpoint, Region     *string
	Authority            []byte
	AccessKey, SecretKey string

	Default, ReadOnly *bool
	PulledImages      *bool
	StateInterval     *time.Duration
	TakeOver          bool // write to a location that belongs to another cluster
}

// BackupTargetResult is the outcome of a BackupTargetChange.
type BackupTargetResult struct {
	Target       swarm.BackupTarget
	GeneratedKey string        // secret
	Lock         time.Duration // for how long the bucket locks new objects
	Imported     int           // backups that were found on the target
	Warning      string        // why the import is incomplete
}

// BackupTargetUsage is a backup target with a summary of what it holds.
type BackupTargetUsage struct {
	Target  swarm.BackupTarget
	URL     string
	State   swarm.StateBackup
	Backups int   // volume backups on the target
	Size    int64 // their total size; an incremental backup counts with what it added
	Pending int   // volume backups that wait on nodes for their upload
	Problem string
}
