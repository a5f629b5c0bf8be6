package swarm

import "time"

// UpdatePolicy is x-gitswarm.update: which newer images the cluster proposes for a service.
type UpdatePolicy struct {
	Track    UpdateTrack   `cbor:"1,keyasint,omitempty"` // empty disables updates
	MinAge   time.Duration `cbor:"2,keyasint,omitempty"` // counted from ImageVersion.FirstSeen
	Interval time.Duration `cbor:"3,keyasint,omitempty"` // between registry checks; 0 selects the default
	Commit   bool          `cbor:"4,keyasint,omitempty"` // push to the tracked branch instead of opening a pull request
	NoBackup bool          `cbor:"5,keyasint,omitempty"` // roll out without backing up the stack's volumes first
}

// UpdateTrack is the largest kind of version change that an update may make.
type UpdateTrack string

// The values of x-gitswarm.update.track.
const (
	TrackDigest UpdateTrack = "digest" // the tag stays, and its digest is pinned
	TrackPatch  UpdateTrack = "patch"
	TrackMinor  UpdateTrack = "minor"
	TrackMajor  UpdateTrack = "major"
)

// StackUpdates is the state of a stack's image updates.
type StackUpdates struct {
	Services []ServiceUpdates `cbor:"1,keyasint,omitempty"` // by name
	Problem  string           `cbor:"2,keyasint,omitempty"` // why updates cannot be checked or proposed
	Since    time.Time        `cbor:"3,keyasint,omitzero"`  // when Problem began
}

// ServiceUpdates is what the cluster knows about the versions of one service's image.
type ServiceUpdates struct {
	Service  string            `cbor:"1,keyasint,omitempty"`
	Image    string            `cbor:"2,keyasint,omitempty"` // the reference in git at the last check
	Newer    []ImageVersion    `cbor:"3,keyasint,omitempty"` // in ascending order
	Rejected []RejectedVersion `cbor:"4,keyasint,omitempty"` // oldest first
}

// ImageVersion is a version of an image that a service could be updated to.
type ImageVersion struct {
	Tag       string    `cbor:"1,keyasint,omitempty"`
	Digest    Digest    `cbor:"2,keyasint,omitempty"` // set if the update pins it
	FirstSeen time.Time `cbor:"3,keyasint,omitzero"`
	Unusable  string    `cbor:"4,keyasint,omitempty"` // why it is skipped for now, such as a missing platform
}

// RejectedVersion is a version that is not proposed again.
type RejectedVersion struct {
	Tag    string       `cbor:"1,keyasint,omitempty"`
	Digest Digest       `cbor:"2,keyasint,omitempty"` // empty if unknown
	Reason RejectReason `cbor:"3,keyasint,omitempty"`
}

// RejectReason says why a version is not proposed again.
type RejectReason string

// The reasons for rejecting a version.
const (
	RejectRolledBack RejectReason = "rolled back"
	RejectDeclined   RejectReason = "declined" // a person closed its pull request
	RejectReplaced   RejectReason = "replaced" // a commit changed it to something other than a higher version
)

// UpdateProposal is the pull request that updates a stack's images. It is recorded before its branch
// is pushed, so a new leader can tell the cluster's commits from a person's.
type UpdateProposal struct {
	Stack   StackName     `cbor:"1,keyasint,omitempty"`
	Branch  string        `cbor:"2,keyasint,omitempty"`
	Commits []string      `cbor:"3,keyasint,omitempty"` // the cluster's commits that Branch may point to
	Base    Revision      `cbor:"4,keyasint,omitempty"` // the revision that Changes were made for; empty until they are published
	Changes []ImageChange `cbor:"5,keyasint,omitempty"` // by service
	Number  int           `cbor:"6,keyasint,omitempty"` // 0 until the pull request is opened
	URL     string        `cbor:"7,keyasint,omitempty"`
	Edited  bool          `cbor:"8,keyasint,omitempty"` // a person pushed to Branch, so the cluster leaves it alone
	Closing bool          `cbor:"9,keyasint,omitempty"` // the cluster is closing the pull request, which declines nothing

	Forge string `cbor:"10,keyasint,omitempty"` // as in gitswarm.yaml, which may be gone when the pull request is closed
	Token string `cbor:"11,keyasint,omitempty"` // likewise; the name of an external secret
}

// ImageChange replaces the image reference of a service.
type ImageChange struct {
	Service string `cbor:"1,keyasint,omitempty"`
	From    string `cbor:"2,keyasint,omitempty"`
	To      string `cbor:"3,keyasint,omitempty"`
	Revert  bool   `cbor:"4,keyasint,omitempty"` // From was rolled back, and To is the image that runs
}
