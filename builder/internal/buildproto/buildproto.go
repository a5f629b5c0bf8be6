// Code generated from /internal/buildproto by `go test ./test/arch -run TestBuilderHas -update`. DO NOT EDIT.

// Package buildproto is the protocol between a node and gitswarm-builder: JSON lines on the
// builder's standard input and output, one process per build. It uses only the standard library,
// because the builder's module has a generated copy of it.
//
// The builder announces its version, reads a Request, and then writes Messages. The node replies to
// each ImageRequest with an ImageReply. The last message has a Result or a Failure. Closing
// standard input cancels the build.
package buildproto

import (
	"fmt"
	"time"
)

// Binary is the builder's file name. It is installed in the same directory as gitswarm.
const Binary = "gitswarm-builder"

// Version changes whenever a builder that ignored the change would build wrongly or unsafely.
const Version = 2

// Request describes one build. Directories are absolute paths.
type Request struct {
	StateDir   string // the cache; one builder uses it at a time, and it can be deleted between builds
	OutputDir  string // receives an OCI layout without base layers; hard links if on StateDir's file system
	CacheBytes int64  // StateDir is pruned to this size after the build; 0 means no bound

	// Untrusted marks code that nobody has approved. StateDir may be a copy of the cache of trusted builds,
	// and the build gets nothing from it that depends on inputs which it does not have itself.
	Untrusted bool
	Private   bool // the context is not in the repository, so untrusted builds do not have it

	Runtime  string   // path of crun or runc
	Cgroup   string   // cgroup path as in the OCI spec, such as /a/b; each RUN step gets a child of it
	AppArmor string   // a loaded profile for RUN steps; empty on hosts without AppArmor
	DNS      []string // name servers; empty means those in the builder's /etc/resolv.conf

	// Name identifies successive builds of one image, such as shop/web, so that only changed files
	// are copied into the cache.
	Name string
	// Time is the earliest modification time of changed files. It should be when these inputs were
	// first requested, and stay the same for a rebuild.
	Time time.Time

	Context    string             // only read; its owners and modification times are ignored
	Dockerfile string             // absolute or relative to Context; empty means Dockerfile
	Inline     string             // the Dockerfile's text, instead of a file
	Contexts   map[string]Context // additional contexts by name
	Args       map[string]string
	Target     string
	Labels     map[string]string
	Secrets    map[string][]byte // by ID
	Platform   string            // such as linux/arm64; empty means the node's
	NoCache    bool
	NoNetwork  bool
	ExtraHosts []string // host=address
	ShmSize    int64    // bytes
}

// Context is an additional build context. Exactly one field is set.
type Context struct {
	Dir   string
	Image string // any text that the node understands; it comes back unchanged as ImageRequest.Reference
}

// Message is one line of the builder's output. Exactly one field is set.
type Message struct {
	Version int           `json:",omitempty"`
	Image   *ImageRequest `json:",omitempty"`
	Step    *Step         `json:",omitempty"`
	Log     *Log          `json:",omitempty"`
	Result  *Result       `json:",omitempty"`
	Failure *Failure      `json:",omitempty"`
}

// ImageRequest asks for an image that the build uses. It is sent once per reference and platform in
// every build, even if all steps are cached. Several can be outstanding.
type ImageRequest struct {
	ID        int
	Reference string // normalized, such as docker.io/library/alpine:3, or a Context.Image
	Platform  string
}

// ImageReply is the response to the ImageRequest with the same ID.
type ImageReply struct {
	ID    int
	Image Image
	Error string
}

// Image locates an image on the node. Its blobs must stay until the result has been imported.
type Image struct {
	Digest  string // of a manifest, or of an index whose manifest for the platform is present
	BlobDir string // contains sha256/HEX, like the blobs directory of containerd's content store; only read
}

// StepState is the state of a Step.
type StepState string

// The states of a step. All but Running are final.
const (
	Running StepState = "running"
	Cached  StepState = "cached"
	Done    StepState = "done"
	Failed  StepState = "failed"
)

// Step reports that a step changed its state. Steps of different stages run concurrently.
type Step struct {
	ID       int    // counts from 1
	Name     string // such as "[build 2/4] RUN make"
	State    StepState
	Duration time.Duration
}

// Log is output of a step, with the values of secrets masked.
type Log struct {
	Step int    // 0 for warnings about the build as a whole
	Text string // whole lines, each ending in a newline
}

// Result describes the image in Request.OutputDir.
type Result struct {
	Digest    string // of the manifest
	MediaType string // of the manifest
	Size      int64  // of the configuration and all compressed layers
	Platform  string
	// Paths are what the Dockerfile reads from the main context: sorted, relative, possibly with
	// wildcards, and including everything below them. "." is the whole context.
	Paths []string
	// Ignore has the .dockerignore patterns that applied to Paths.
	Ignore []string
}

// FailureCode classifies a Failure.
type FailureCode string

// The reasons for which a build fails.
const (
	BadInput   FailureCode = "input"    // the Dockerfile, or a file or secret that it names
	StepFailed FailureCode = "step"     // a RUN step exited with an error
	NoImage    FailureCode = "image"    // an ImageRequest failed
	DiskFull   FailureCode = "disk"     // no space left for StateDir or OutputDir
	Internal   FailureCode = "internal" // the node or the builder; another attempt may succeed
)

// Failure is why a build failed.
type Failure struct {
	Code     FailureCode
	Message  string
	Step     string // the failing step's name, if any
	File     string // the Dockerfile, relative to the context, if Line is set
	Line     int
	ExitCode int
	LastLine string // of the step's output

	// Paths and Ignore are as in Result. Paths is empty if the context played no part, and nil if unknown.
	Paths, Ignore []string
}

func (f *Failure) Error() string {
	text := f.Message
	if f.Step != "" {
		text = f.Step + ": " + text
	}
	if f.Line > 0 {
		text = fmt.Sprintf("%s:%d: %s", f.File, f.Line, text)
	}
	if f.LastLine != "" {
		text += ": " + f.LastLine
	}
	return text
}
