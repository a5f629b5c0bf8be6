package control

import (
	"time"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Done is the response to an operation that changes the cluster.
type Done struct {
	Text     string   `json:"text" doc:"human-readable result"`
	Stacks   []string `json:"stacks,omitempty" doc:"affected stacks"`
	Revision string   `json:"revision,omitempty"`
	Change   string   `json:"change,omitempty" doc:"ID of the change that the request made or approved"`

	Warnings []string `json:"warnings,omitempty" doc:"possible adverse effects of the change"`

	Rollback bool   `json:"rollback,omitempty" doc:"the approved plan is a rollback"`
	After    uint64 `json:"after,omitempty" doc:"the last rollout before an approved rollback or retry"`
}

// Broken is the last line of a stream that broke.
type Broken struct {
	Error *failure.Failure `json:"error"`
}

// Peer describes a node's WireGuard peer.
type Peer struct {
	Node      string     `json:"node"`
	Hostname  string     `json:"hostname,omitempty"`
	Endpoint  string     `json:"endpoint,omitempty"`
	Edition   uint64     `json:"edition" doc:"key generation: the number of key rotations so far"`
	Handshake *time.Time `json:"handshake,omitempty" doc:"time of the latest handshake; a live peer completes one every two minutes"`
	Received  int64      `json:"received" doc:"bytes"`
	Sent      int64      `json:"sent" doc:"bytes"`
}

// Event is an entry in the cluster's event log.
type Event struct {
	Index    uint64    `json:"index"`
	At       time.Time `json:"at"`
	Kind     string    `json:"kind"`
	Stack    string    `json:"stack,omitempty"`
	Service  string    `json:"service,omitempty"`
	Slot     int       `json:"slot,omitempty"`
	Task     string    `json:"task,omitempty"`
	Node     string    `json:"node,omitempty"`
	Revision string    `json:"revision,omitempty"`
	Text     string    `json:"text"`

	Environment string `json:"environment,omitempty" doc:"current environment of the stack or source"`

	By string `json:"by,omitempty" doc:"who made the request; present for the kind audit"`
}

// LogLine is a line of task output or an HTTP access log entry.
type LogLine struct {
	Task    string          `json:"task"`
	At      time.Time       `json:"at"`
	Stderr  bool            `json:"stderr,omitempty"`
	Text    string          `json:"text" doc:"without the newline; U+FFFD replaces what is not UTF-8"`
	Raw     []byte          `json:"raw,omitempty" doc:"the bytes of the line, if they are not UTF-8"`
	Partial bool            `json:"partial,omitempty" doc:"the line is very long, and continues in the next one of the same task and stream"`
	Node    string          `json:"node,omitempty" doc:"for access log entries, the node that served the request"`
	Request *swarm.Exchange `json:"request,omitempty"`
	Notice  string          `json:"notice,omitempty" doc:"set if this is no log line but says why lines of the node are missing: expired, evicted, rotated, damaged, unreachable or outdated"`
}

// LogUnreachable is the LogLine.Notice about a node that cannot be read.
const LogUnreachable = "unreachable"

// Bytes returns the line as it was written, without the newline.
func (l LogLine) Bytes() []byte {
	if l.Raw != nil {
		return l.Raw
	}
	return []byte(l.Text)
}

// Usage is the resource usage of a running task.
type Usage struct {
	Task        string    `json:"task"`
	Node        string    `json:"node,omitempty"`
	At          time.Time `json:"at"`
	CPUSeconds  float64   `json:"cpuSeconds" doc:"CPU time since the task started"`
	Memory      int64     `json:"memory" doc:"bytes"`
	MemoryLimit int64     `json:"memoryLimit,omitempty" doc:"bytes; 0 means unlimited"`
	Pids        int64     `json:"pids"`
	Received    int64     `json:"received" doc:"bytes"`
	Sent        int64     `json:"sent" doc:"bytes"`
	Read        int64     `json:"read" doc:"bytes read from disk"`
	Written     int64     `json:"written" doc:"bytes written to disk"`
}

// Grant is a policy exception that an operator has granted to a stack.
type Grant struct {
	Stack   string `json:"stack"`
	Service string `json:"service,omitempty"`
	Rule    string `json:"rule"`
	Value   string `json:"value,omitempty"`

	Origin  string     `json:"origin" doc:"cluster if an admin added it, file if it is from the leader's configuration file"`
	By      string     `json:"by,omitempty"`
	Created *time.Time `json:"created,omitempty"`
}

// Version identifies the server's build.
type Version struct {
	Version string `json:"version"`
	Build   string `json:"build,omitempty"`
	Go      string `json:"go"`
	Level   int    `json:"level,omitempty" doc:"newest version of the Raft log command format that this build supports"`
	API     string `json:"api"`
	Cluster string `json:"cluster,omitempty"`
	Node    string `json:"node,omitempty"`
}

// WaitLine is one line of the wait stream: either a progress update or the final outcome.
type WaitLine struct {
	Pending []string        `json:"pending,omitempty"`
	Outcome *status.Outcome `json:"outcome,omitempty"`
}
