package control

import "time"

// BucketSource is a backup target to restore from, with its secrets.
type BucketSource struct {
	URL       string `json:"url" minLength:"1" maxLength:"1024" doc:"s3://BUCKET/PREFIX"`
	Endpoint  string `json:"endpoint,omitempty" maxLength:"1024" doc:"defaults to Amazon S3"`
	Region    string `json:"region,omitempty" maxLength:"64"`
	CA        string `json:"ca,omitempty" maxLength:"524288" doc:"additional trusted roots, in PEM"`
	AccessKey string `json:"accessKey" minLength:"1" maxLength:"4096"`
	SecretKey string `json:"secretKey" minLength:"1" maxLength:"4096"`
	Key       string `json:"key" minLength:"1" maxLength:"4096" doc:"the target's backup key"`
}

// BucketState is a backup of a cluster's state on a backup target.
type BucketState struct {
	ID      string    `json:"id"`
	Taken   time.Time `json:"taken"`
	Cluster string    `json:"cluster"`
	Size    int64     `json:"size"`
}

// SiteRestoreRequest asks this host to restore a cluster from a backup target.
type SiteRestoreRequest struct {
	Reach
	Source       BucketSource `json:"source"`
	State        string       `json:"state,omitempty" maxLength:"64" doc:"ID of a state backup; defaults to the newest intact one"`
	Rehearsal    bool         `json:"rehearsal,omitempty" doc:"make an isolated trial copy with read-only backup targets"`
	WaitForNodes string       `json:"waitForNodes,omitempty" maxLength:"32" doc:"maximum time for old workers to reconnect before volumes are restored; defaults to 90s"`
}

// SiteRestoring is a validated SiteRestoreRequest.
type SiteRestoring struct {
	Addresses
	Source       BucketSource
	State        string
	Rehearsal    bool
	WaitForNodes time.Duration
}

// SiteRestored describes a cluster whose state was restored from a backup target.
type SiteRestored struct {
	Beginner
	State        BucketState `json:"state"`
	Notes        []string    `json:"notes,omitempty" doc:"such as newer backups that were skipped"`
	Autolock     bool        `json:"autolock,omitempty"`
	MissingBlobs int         `json:"missingBlobs,omitempty" doc:"number of blobs that the backup lacks"`
}
