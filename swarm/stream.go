package swarm

import "time"

// LogQuery asks for lines that tasks wrote.
type LogQuery struct {
	Tasks  []TaskID  `cbor:"1,keyasint,omitempty"`
	Follow bool      `cbor:"2,keyasint,omitempty"` // go on with new lines until cancelled
	Since  time.Time `cbor:"3,keyasint,omitzero"`
	Tail   int       `cbor:"4,keyasint,omitempty"` // the last lines of each task; -1 means all

	// Access asks for Exchanges in place of what tasks wrote: "shop" for those of a stack,
	// "shop/web" for those of a service, "" for all.
	Access []string `cbor:"41,keyasint,omitempty"`

	// Nodes below ConditionsLevel ignore the remaining fields.

	Node     NodeID        `cbor:"350,keyasint,omitempty"` // ask only this node, whether or not it has any of Tasks
	Stacks   []LogSelector `cbor:"351,keyasint,omitempty"` // logs to read besides those of Tasks; not with Follow
	Revision Revision      `cbor:"352,keyasint,omitempty"` // limits Stacks; the branch is optional, and the commit is a prefix
	Until    time.Time     `cbor:"353,keyasint,omitzero"`  // inclusive; not with Follow
	Grep     string        `cbor:"354,keyasint,omitempty"` // only lines that match this RE2 expression

	// After holds the time of the last line that the caller has of a task. With Follow, it replaces
	// Since and Tail for that task.
	After map[TaskID]time.Time `cbor:"355,keyasint,omitempty"`
}

// LogLine is one line that a task wrote.
type LogLine struct {
	Task   TaskID    `cbor:"1,keyasint,omitempty"`
	At     time.Time `cbor:"2,keyasint,omitzero"`
	Stderr bool      `cbor:"3,keyasint,omitempty"`
	Text   []byte    `cbor:"4,keyasint,omitempty"`  // without the newline; at most 16 KiB, longer lines come in parts
	Part   bool      `cbor:"40,keyasint,omitempty"` // the line goes on in the next one of the same task and stream
	Node   NodeID    `cbor:"41,keyasint,omitempty"` // of an Exchange: that answered; Text is the Exchange as JSON

	Gap *LogGap `cbor:"350,keyasint,omitempty"` // instead of a line; only for a query with Stacks
}

// Exchange is a request that came by host name, with its answer.
type Exchange struct {
	At       time.Time `json:"at" doc:"when the request was received"`
	Client   string    `json:"client" doc:"client address"`
	Method   string    `json:"method"`
	URL      string    `json:"url" doc:"URL as requested; bytes that are not printable ASCII are escaped as %XX"`
	Agent    string    `json:"agent,omitempty" doc:"User-Agent header, escaped like url"`
	Service  ServiceID `json:"service,omitempty" doc:"unset if no route matched"`
	Route    string    `json:"route,omitempty"`
	Task     TaskID    `json:"task,omitempty" doc:"replica that served the request; unset if none did"`
	Status   int       `json:"status" doc:"HTTP status; 499 if the client closed the connection first"`
	Received int64     `json:"received" doc:"request body size in bytes"`
	Sent     int64     `json:"sent" doc:"response body size in bytes"`
	Seconds  float64   `json:"seconds" doc:"time until the response was complete"`
}

// ExecRequest asks for a process in a running task.
type ExecRequest struct {
	Task       TaskID   `cbor:"1,keyasint,omitempty"`
	Args       []string `cbor:"2,keyasint,omitempty"`
	Env        []string `cbor:"3,keyasint,omitempty"` // "K=V", added to the container's
	User       string   `cbor:"4,keyasint,omitempty"`
	WorkingDir string   `cbor:"5,keyasint,omitempty"`
	TTY        bool     `cbor:"6,keyasint,omitempty"`
	Stdin      bool     `cbor:"7,keyasint,omitempty"`
	Rows       uint16   `cbor:"8,keyasint,omitempty"`
	Cols       uint16   `cbor:"9,keyasint,omitempty"`
	Whole      bool     `cbor:"130,keyasint,omitempty"` // its output counts to the last byte, however slowly it is read

	Program bool `cbor:"131,keyasint,omitempty"` // instead of Args: what the task waits for, see Once.Waits

	ReadsAll bool `cbor:"132,keyasint,omitempty"` // with Stdin: exiting with 0 before the end of the input is an error

	Compressed bool `cbor:"134,keyasint,omitempty" json:",omitempty"` // with Stdin: the node decompresses the input with zstd

	// Redact is set if the output may end up in status, events or alerts. The node then sends only its
	// end, without secrets, when the process exits. With Whole, stdout is data and is left as it is.
	Redact bool `cbor:"133,keyasint,omitempty" json:",omitempty"`

	// Instead of running Args, the node itself serves one of these on Stdin and Stdout.
	ForwardPort uint16    `cbor:"270,keyasint,omitempty"` // multiplexed TCP connections to this port of the container
	Copy        *FileCopy `cbor:"271,keyasint,omitempty"` // a tar archive
}

// FileCopy asks for files to be copied from or to a container.
type FileCopy struct {
	Path       string `cbor:"1,keyasint,omitempty"` // in the container
	Upload     bool   `cbor:"2,keyasint,omitempty"` // Path is the destination
	Name       string `cbor:"3,keyasint,omitempty"` // with Upload: the archive's only top-level entry; empty allows any
	KeepOwner  bool   `cbor:"4,keyasint,omitempty"` // with Upload: apply the archive's user and group IDs
	FollowLink bool   `cbor:"5,keyasint,omitempty"` // without Upload: if Path is a symbolic link, copy its target

	// Sync makes an upload part of the service: later containers of the same spec get it before they start.
	// Without Upload, it ends that for the whole stack, and lists the tasks that have synced files.
	Sync bool `cbor:"6,keyasint,omitempty"`
}

// ExecFrame is one piece of a process's conversation, in either direction.
type ExecFrame struct {
	Stdin  []byte `cbor:"1,keyasint,omitempty"` // to the process
	EOF    bool   `cbor:"2,keyasint,omitempty"` // to the process: no more Stdin
	Rows   uint16 `cbor:"3,keyasint,omitempty"` // to the process: the terminal's new size
	Cols   uint16 `cbor:"4,keyasint,omitempty"`
	Stdout []byte `cbor:"5,keyasint,omitempty"` // from the process
	Stderr []byte `cbor:"6,keyasint,omitempty"` // from the process
	Exit   *int   `cbor:"7,keyasint,omitempty"` // from the process: the last frame
}

// WireGuardPeer is another node at the other end of a conduit.
type WireGuardPeer struct {
	Node      NodeID    `cbor:"1,keyasint,omitempty"`
	Edition   uint64    `cbor:"2,keyasint,omitempty"` // of the keys
	Endpoint  string    `cbor:"3,keyasint,omitempty"` // address:port
	Handshake time.Time `cbor:"4,keyasint,omitzero"`  // the latest; zero means that it never answered
	Received  int64     `cbor:"5,keyasint,omitempty"` // bytes
	Sent      int64     `cbor:"6,keyasint,omitempty"`
}

// Usage is what a running task consumes.
type Usage struct {
	Task        TaskID        `cbor:"1,keyasint,omitempty"`
	At          time.Time     `cbor:"2,keyasint,omitzero"`
	CPU         time.Duration `cbor:"3,keyasint,omitempty"` // used since it started
	Memory      int64         `cbor:"4,keyasint,omitempty"` // bytes, without the page cache that can go
	MemoryLimit int64         `cbor:"5,keyasint,omitempty"` // bytes; 0 means none
	Pids        int64         `cbor:"6,keyasint,omitempty"`
	Received    int64         `cbor:"7,keyasint,omitempty"` // bytes on its networks
	Sent        int64         `cbor:"8,keyasint,omitempty"`
	Read        int64         `cbor:"9,keyasint,omitempty"`   // bytes from disks; with control groups of version 1, without what the kernel wrote later
	Written     int64         `cbor:"10,keyasint,omitempty"`  // likewise, to disks
	Empty       []VolumeID    `cbor:"100,keyasint,omitempty"` // named volumes that it mounts and that hold nothing, sorted
}
