// Package wire is what managers and agents say to each other: gRPC calls whose
// messages are the nouns of swarm in CBOR. An agent dials any manager and keeps
// one Session open; Blob fetches content by digest; Attach carries a stream (a
// log, a process, usage) that the manager asked for, so an agent needs no open
// port. Managers forward to one another what only the leader may write, what it
// must hear, and streams of each other's agents. The package decides nothing,
// keeps no state of its own and never retries: whoever holds the connection
// does.
package wire

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on messages. What is larger is refused before it is read.
const (
	MaxFromAgent   = 8 << 20   // bytes of one message to a manager
	MaxFromManager = 64 << 20  // bytes of one message to an agent: the full assignment of a large node
	MaxBlob        = 64 << 20  // bytes of one blob
	ChunkSize      = 256 << 10 // bytes of one piece of a blob
	MaxReports     = 1000      // reports in one FromAgent
)

// FromAgent is one message of an agent in its session. Hello is the first and
// comes once; any message at all counts as a sign of life.
type FromAgent struct {
	Hello    *Hello                 `cbor:"1,keyasint,omitempty"`
	Reports  []Report               `cbor:"2,keyasint,omitempty"` // statuses that changed; after Hello, all of them
	Applied  uint64                 `cbor:"3,keyasint,omitempty"` // the network is as the assignment of this index wants it
	Resend   bool                   `cbor:"4,keyasint,omitempty"` // a delta did not fit: send all
	Removed  []swarm.VolumeID       `cbor:"5,keyasint,omitempty"` // volumes of the assignment's list that are gone
	Describe *swarm.NodeDescription `cbor:"6,keyasint,omitempty"` // it differs from Hello's
	Papers   *Papers                `cbor:"7,keyasint,omitempty"` // the node has a new certificate
	Wanted   []swarm.StackName      `cbor:"8,keyasint,omitempty"` // idle previews that a request waits for; said again and again while one does
}

// Hello says who the agent is and what it holds.
type Hello struct {
	Node        swarm.NodeID          `cbor:"1,keyasint,omitempty"`
	Description swarm.NodeDescription `cbor:"2,keyasint,omitempty"`
	Index       uint64                `cbor:"3,keyasint,omitempty"` // of its assignment; 0 means it has none
	Hash        Hash                  `cbor:"4,keyasint,omitempty"` // of its assignment
	Papers      *Papers               `cbor:"5,keyasint,omitempty"` // its certificate; nil means the one that the connection shows
	Keyed       bool                  `cbor:"6,keyasint,omitempty"` // it knows of the nodes' keys in its assignment; older builds do not

	// Interrupted lists up to MaxReports tasks that have ended or are unready, as after a reboot.
	Interrupted []Report `cbor:"7,keyasint,omitempty"`

	Restarted bool `cbor:"430,keyasint,omitempty"` // the agent has had no session since it started
}

// Papers is what a node's certificate says, by the node's own word: it proves
// nothing, and tells whether the certificate has to be renewed.
type Papers struct {
	Role   string `cbor:"1,keyasint,omitempty"`
	Issuer string `cbor:"2,keyasint,omitempty"` // identity.Peer's
}

// Report is what an agent says of one task.
type Report struct {
	Task   swarm.TaskID     `cbor:"1,keyasint,omitempty"`
	Status swarm.TaskStatus `cbor:"2,keyasint,omitempty"` // its times are the manager's to fill in
}

// FromManager is one message of a manager in a session. Welcome is the first
// and comes once; any message at all is a sign of life.
type FromManager struct {
	Welcome  *Welcome `cbor:"1,keyasint,omitempty"`
	Delta    *Delta   `cbor:"2,keyasint,omitempty"`
	Open     *Open    `cbor:"3,keyasint,omitempty"`
	Managers []string `cbor:"4,keyasint,omitempty"` // host:port of all of them; they differ from Welcome's
	Renew    bool     `cbor:"5,keyasint,omitempty"` // the node's certificate is of another role, or of an authority that goes

	Heartbeat time.Duration `cbor:"6,keyasint,omitempty"` // from now on, instead of Welcome's; 0 means as before

	Clock time.Time `cbor:"7,keyasint,omitzero"` // the leader's wall clock at sending; zero if the manager does not know it
}

// Welcome answers Hello.
type Welcome struct {
	Session   string        `cbor:"1,keyasint,omitempty"` // goes with each BlobRequest
	Heartbeat time.Duration `cbor:"2,keyasint,omitempty"` // the agent says something at least this often
	Cluster   string        `cbor:"3,keyasint,omitempty"` // its id
	Managers  []string      `cbor:"4,keyasint,omitempty"` // host:port of all of them
	Silence   time.Duration `cbor:"5,keyasint,omitempty"` // a manager that says nothing for so long is to be left; 0 means none is

	LeaderLevel int `cbor:"220,keyasint,omitempty"` // of the leader's build; see Client.LeaderLevel
}

// Open asks the agent to attach a stream: exactly one field beside Stream is set. A
// build that does not know what is asked answers with an empty Usage.
type Open struct {
	Stream  string                `cbor:"1,keyasint,omitempty"`
	Logs    *swarm.LogQuery       `cbor:"2,keyasint,omitempty"`
	Exec    *swarm.ExecRequest    `cbor:"3,keyasint,omitempty"`
	Stats   []swarm.TaskID        `cbor:"4,keyasint,omitempty"`
	History *usage.Query          `cbor:"280,keyasint,omitempty"`
	Upgrade *swarm.UpgradeRequest `cbor:"5,keyasint,omitempty"`
	Build   bool                  `cbor:"210,keyasint,omitempty"` // see BuildInput
	FarEnds bool                  `cbor:"6,keyasint,omitempty"`
	Trace   *swarm.TraceRequest   `cbor:"7,keyasint,omitempty"`
	Find    string                `cbor:"40,keyasint,omitempty"`  // a URL: what the node does with a request for it
	Quiet   []swarm.StackName     `cbor:"41,keyasint,omitempty"`  // previews: for how long no request came for them
	Traffic bool                  `cbor:"170,keyasint,omitempty"` // request counts of the services that are being rolled out
	Observe *observation.Query    `cbor:"470,keyasint,omitempty"`
	Volume  *swarm.VolumeRequest  `cbor:"120,keyasint,omitempty"`
	Pull    *swarm.PullRequest    `cbor:"121,keyasint,omitempty"`
	Image   *ImageCommand         `cbor:"225,keyasint,omitempty"`
	Backup  *swarm.BackupRequest  `cbor:"130,keyasint,omitempty"` // its frames are those of Volume
	Sync    *swarm.SyncRequest    `cbor:"140,keyasint,omitempty"`
	Offsite *swarm.OffsiteRequest `cbor:"131,keyasint,omitempty"`
	Images  *swarm.ImageRequest   `cbor:"190,keyasint,omitempty"`
	Disk    bool                  `cbor:"122,keyasint,omitempty"`
}

// UpFrame is one message of an agent on an attached stream. Stream is set in
// the first alone.
type UpFrame struct {
	Stream  string                 `cbor:"1,keyasint,omitempty"`
	Lines   []swarm.LogLine        `cbor:"2,keyasint,omitempty"`
	Exec    *swarm.ExecFrame       `cbor:"3,keyasint,omitempty"`
	Usage   []swarm.Usage          `cbor:"4,keyasint,omitempty"`
	History *usage.History         `cbor:"280,keyasint,omitempty"`
	Error   string                 `cbor:"5,keyasint,omitempty"` // why the stream ends early
	Upgrade *swarm.UpgradeAnswer   `cbor:"6,keyasint,omitempty"`
	Build   *BuildOutput           `cbor:"210,keyasint,omitempty"`
	FarEnds []swarm.WireGuardPeer  `cbor:"7,keyasint,omitempty"`
	Trace   *swarm.Trace           `cbor:"8,keyasint,omitempty"`
	Found   *swarm.FoundRoute      `cbor:"40,keyasint,omitempty"`
	Quiet   []time.Duration        `cbor:"41,keyasint,omitempty"` // in the order of the question
	Traffic []swarm.TrafficReport  `cbor:"170,keyasint,omitempty"`
	Observe *observation.Report    `cbor:"470,keyasint,omitempty"`
	Image   *ImageResult           `cbor:"225,keyasint,omitempty"`
	Volume  *swarm.VolumeFrame     `cbor:"120,keyasint,omitempty"`
	Sync    *swarm.SyncFrame       `cbor:"140,keyasint,omitempty"`
	Offsite *swarm.OffsiteResponse `cbor:"131,keyasint,omitempty"`
	Pulled  bool                   `cbor:"121,keyasint,omitempty"`
	Images  *swarm.ImageResponse   `cbor:"190,keyasint,omitempty"`
	Disk    *swarm.DiskUsage       `cbor:"122,keyasint,omitempty"`
}

// DownFrame is one message of a manager on an attached stream.
type DownFrame struct {
	Exec   *swarm.ExecFrame   `cbor:"1,keyasint,omitempty"`
	Build  *BuildInput        `cbor:"210,keyasint,omitempty"`
	Volume *swarm.VolumeFrame `cbor:"120,keyasint,omitempty"`
	Sync   *swarm.SyncFrame   `cbor:"140,keyasint,omitempty"`
}

// BlobRequest asks for the content of a digest that the node's tasks name.
type BlobRequest struct {
	Session string       `cbor:"1,keyasint,omitempty"`
	Digest  swarm.Digest `cbor:"2,keyasint,omitempty"`
}

// RegistryRequest asks how a registry is reached that an image of the node's
// tasks is from.
type RegistryRequest struct {
	Session string `cbor:"1,keyasint,omitempty"`
	Host    string `cbor:"2,keyasint,omitempty"` // as swarm.Registry has it
}

// Chunk is the next piece of a blob.
type Chunk struct {
	Data []byte `cbor:"1,keyasint,omitempty"`
}
