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
	// Remove returns the names of the volumes whose newest backup was only on the target.
	Remove(ctx context.Context, name string, force bool, by string) (stranded []string, err error)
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

// BackupTarget is a location in S3-compatible storage that holds encrypted backups.
type BackupTarget struct {
	Name          string     `json:"name"`
	URL           string     `json:"url" doc:"s3://BUCKET/PREFIX"`
	Endpoint      string     `json:"endpoint,omitempty" doc:"empty for Amazon S3"`
	Region        string     `json:"region,omitempty"`
	Recipient     string     `json:"recipient" doc:"the age public key that backups are encrypted to"`
	Default       bool       `json:"default" doc:"whether it receives the backups of services that name no target"`
	ReadOnly      bool       `json:"readOnly"`
	PulledImages  bool       `json:"pulledImages" doc:"whether it also keeps the images that come from registries"`
	StateInterval string     `json:"stateInterval,omitempty" doc:"time between backups of the cluster's state, unless it is the default"`
	StateBackup   *time.Time `json:"stateBackup,omitempty" doc:"time of the newest backup of the cluster's state"`
	Backups       int        `json:"backups" doc:"number of volume backups on the target"`
	Size          int64      `json:"size" doc:"their size in bytes; an incremental backup counts with the data that it added"`
	Pending       int        `json:"pending" doc:"number of volume backups that wait on nodes for their upload"`
	Problem       string     `json:"problem,omitempty" doc:"why the last upload failed"`
	Created       time.Time  `json:"created"`
}

// BackupTargetRequest adds or updates a backup target. Omitted fields keep their values.
type BackupTargetRequest struct {
	Name          string  `json:"name" minLength:"1" maxLength:"63"`
	URL           string  `json:"url,omitempty" doc:"s3://BUCKET/PREFIX; required for a new target, and not allowed otherwise"`
	Endpoint      *string `json:"endpoint,omitempty" doc:"URL of the S3 server; empty for Amazon S3"`
	Region        *string `json:"region,omitempty" maxLength:"255"`
	Authority     string  `json:"authority,omitempty" maxLength:"262144" doc:"PEM CA certificates to trust for the endpoint"`
	AccessKey     string  `json:"accessKey,omitempty"`
	SecretKey     string  `json:"secretKey,omitempty" doc:"never returned"`
	Key           string  `json:"key,omitempty" doc:"age identity for a new target; generated if omitted"`
	Default       *bool   `json:"default,omitempty"`
	ReadOnly      *bool   `json:"readOnly,omitempty"`
	PulledImages  *bool   `json:"pulledImages,omitempty" doc:"also keep the images that come from registries"`
	StateInterval string  `json:"stateInterval,omitempty" maxLength:"32" doc:"time between backups of the cluster's state, such as 15m"`
	TakeOver      bool    `json:"takeOver,omitempty" doc:"write to a location that belongs to another cluster"`
}

// BackupTargetResponse is the result of a BackupTargetRequest.
type BackupTargetResponse struct {
	Text     string `json:"text"`
	Key      string `json:"key,omitempty" doc:"the age identity, if one was generated; store it outside the cluster"`
	Imported int    `json:"imported" doc:"number of volume backups that were found on the target"`
}

// BackupKey is the key that decrypts the backups on a target.
type BackupKey struct {
	Key string `json:"key" doc:"age identity"`
}
