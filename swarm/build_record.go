package swarm

import (
	"slices"
	"time"
)

// The kinds of problems of a stack whose Head is Unbuilt.
const (
	ProblemBuilding    ProblemKind = "building"     // its images are queued, being built or being copied
	ProblemBuildFailed ProblemKind = "build-failed" // a commit or `gitswarm retry` solves it
)

// AwaitsBuild reports whether Head is held back only by builds that are in progress or have failed.
func (r StackRecord) AwaitsBuild() bool {
	return r.Problem != nil && (r.Problem.Kind == ProblemBuilding || r.Problem.Kind == ProblemBuildFailed)
}

// BuildState is the state of a Build.
type BuildState string

// The states of a Build.
const (
	BuildQueued    BuildState = "queued"
	BuildRunning   BuildState = "running"
	BuildCopying   BuildState = "copying" // the image is being copied to a second node
	BuildSucceeded BuildState = "succeeded"
	BuildFailed    BuildState = "failed"
	BuildCanceled  BuildState = "canceled" // no stack needed it any more
)

// Ended reports whether the build is over.
func (s BuildState) Ended() bool {
	return s == BuildSucceeded || s == BuildFailed || s == BuildCanceled
}

// Build is the record of an image build. Services whose builds have the same inputs share one.
type Build struct {
	ID       string      `cbor:"1,keyasint,omitempty"` // hex digits, derived from the inputs
	Services []ServiceID `cbor:"2,keyasint,omitempty"` // that have requested it, in that order; never empty
	Source   SourceID    `cbor:"3,keyasint,omitempty"`
	Revision Revision    `cbor:"4,keyasint,omitempty"` // the commit that provides its files
	Preview  string      `cbor:"5,keyasint,omitempty"` // name of the preview; empty for production

	Definition Digest              `cbor:"6,keyasint,omitempty"`  // sealed blob: Dockerfile, arguments and other options
	Secrets    []Digest            `cbor:"7,keyasint,omitempty"`  // sealed blobs that Definition refers to
	Platforms  []string            `cbor:"8,keyasint,omitempty"`  // sorted
	Needs      map[string]string   `cbor:"9,keyasint,omitempty"`  // IDs of the builds that provide `service:` contexts, by context name
	Bases      map[string]Digest   `cbor:"10,keyasint,omitempty"` // pinned base images, by reference
	Reads      map[string][]string `cbor:"11,keyasint,omitempty"` // path patterns that the Dockerfile reads, by context name; all files of an absent context
	Files      Digest              `cbor:"12,keyasint,omitempty"` // of the files that Reads selects
	Upload     Digest              `cbor:"13,keyasint,omitempty"` // sealed blob with the contexts, if they are not in git

	// Generation is raised by `redeploy --no-cache`. A service never returns to a build of a lower one.
	Generation int  `cbor:"14,keyasint,omitempty" json:",omitempty"`
	NoCache    bool `cbor:"15,keyasint,omitempty" json:",omitempty"` // this is the build that the command requested

	State    BuildState `cbor:"20,keyasint,omitempty"`
	Node     NodeID     `cbor:"21,keyasint,omitempty"` // of the latest attempt
	Attempts int        `cbor:"22,keyasint,omitempty"` // that failed for a reason other than the Dockerfile
	Step     string     `cbor:"23,keyasint,omitempty"` // that is running or has failed: "[build 3/5] RUN make"
	Error    string     `cbor:"24,keyasint,omitempty"` // why it failed, or what it is waiting for
	File     string     `cbor:"25,keyasint,omitempty"` // the Dockerfile, relative to the tree; empty if it is inline
	Line     int        `cbor:"26,keyasint,omitempty"` // of the failed step; 0 if unknown
	Queued   time.Time  `cbor:"27,keyasint,omitzero"`
	Started  time.Time  `cbor:"28,keyasint,omitzero"`
	Finished time.Time  `cbor:"29,keyasint,omitzero"`
	Log      Digest     `cbor:"30,keyasint,omitempty"` // sealed blob: the end of the output, as text
	Image    ImageFacts `cbor:"31,keyasint,omitempty"` // the result
}

// For reports whether a service of the stack has requested the build.
func (b Build) For(stack StackName) bool {
	return slices.ContainsFunc(b.Services, func(id ServiceID) bool { return id.Stack() == stack })
}
