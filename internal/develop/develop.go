// Package develop describes a loaded Compose project to `gitswarm up`: which files it needs, what it
// mounts, and what to do when a file changes. It contains only types, and reads no files.
package develop

// An Outline is what `gitswarm up` needs to know about a project. Paths are relative to the root of
// the tree, unless a field says otherwise.
type Outline struct {
	Reads       []string       `json:"reads,omitempty" cbor:"1,keyasint,omitempty" doc:"paths that were looked at, including absent ones"`
	SecretFiles []string       `json:"secretFiles,omitempty" cbor:"2,keyasint,omitempty"`
	Contexts    []BuildContext `json:"contexts,omitempty" cbor:"3,keyasint,omitempty"`
	Mounts      []BindMount    `json:"mounts,omitempty" cbor:"4,keyasint,omitempty"`
	Rules       []WatchRule    `json:"rules,omitempty" cbor:"5,keyasint,omitempty"`

	Pulled    []string `json:"pulled,omitempty" cbor:"6,keyasint,omitempty" doc:"services that are built here, but whose image a commit pulls"`
	Unchecked []string `json:"unchecked,omitempty" cbor:"7,keyasint,omitempty" doc:"services without a health check in the Compose files"`
	NoRestart []string `json:"noRestart,omitempty" cbor:"8,keyasint,omitempty" doc:"services without a restart policy in the Compose files"`

	Partial bool `json:"-" cbor:"9,keyasint,omitempty"` // arguments or profiles leave services out
}

// A BuildContext is a directory that a service's image is built from.
type BuildContext struct {
	Service     string   `json:"service" cbor:"1,keyasint,omitempty"`
	Dir         string   `json:"dir" cbor:"2,keyasint,omitempty"`
	IgnoreFiles []string `json:"ignoreFiles" cbor:"3,keyasint,omitempty" doc:"the first one that exists applies"`
}

// A BindMount is a mount of a path that the Compose files give relative to the project or to ~.
type BindMount struct {
	Service  string `json:"service" cbor:"1,keyasint,omitempty"`
	Source   string `json:"source" cbor:"2,keyasint,omitempty" doc:"absolute path on the host"`
	Target   string `json:"target" cbor:"3,keyasint,omitempty"`
	ReadOnly bool   `json:"readOnly,omitempty" cbor:"4,keyasint,omitempty"`
	Volume   string `json:"volume,omitempty" cbor:"5,keyasint,omitempty" doc:"the volume that a commit mounts instead if git has no files there"`
}

// A WatchRule is an entry of a service's develop.watch.
type WatchRule struct {
	Service     string     `json:"service" cbor:"1,keyasint,omitempty"`
	Path        string     `json:"path" cbor:"2,keyasint,omitempty" doc:"absolute path on the host"`
	Action      Action     `json:"action" cbor:"3,keyasint,omitempty"`
	Target      string     `json:"target,omitempty" cbor:"4,keyasint,omitempty"`
	Include     []string   `json:"include,omitempty" cbor:"5,keyasint,omitempty"`
	Ignore      []string   `json:"ignore,omitempty" cbor:"6,keyasint,omitempty"`
	InitialSync bool       `json:"initialSync,omitempty" cbor:"7,keyasint,omitempty"`
	Exec        *WatchExec `json:"exec,omitempty" cbor:"8,keyasint,omitempty"`
}

// A WatchExec is the command of a sync+exec rule.
type WatchExec struct {
	Command    []string `json:"command" cbor:"1,keyasint,omitempty"`
	User       string   `json:"user,omitempty" cbor:"2,keyasint,omitempty"`
	WorkingDir string   `json:"workingDir,omitempty" cbor:"3,keyasint,omitempty"`
	Env        []string `json:"env,omitempty" cbor:"4,keyasint,omitempty" doc:"K=V"`
}

// An Action is what a WatchRule does about a changed file.
type Action string

// The actions of the Compose specification.
const (
	Sync        Action = "sync"
	SyncRestart Action = "sync+restart"
	SyncExec    Action = "sync+exec"
	Restart     Action = "restart"
	Rebuild     Action = "rebuild"
)

// Syncs reports whether the action copies files into the containers.
func (a Action) Syncs() bool { return a == Sync || a == SyncRestart || a == SyncExec }
