package swarm

import "time"

// Availability is what an operator lets a node do.
type Availability string

// The availabilities of a node.
const (
	NodeActive  Availability = "active"
	NodePaused  Availability = "paused"  // keeps its tasks, gets no new ones
	NodeDrained Availability = "drained" // keeps none
)

// NodeState is what the managers know of a node.
type NodeState string

// The states of a node.
const (
	NodeReady   NodeState = "ready"
	NodeDown    NodeState = "down"    // missed its heartbeats
	NodeUnknown NodeState = "unknown" // not heard of since this leader began
)

// Node is one machine.
type Node struct {
	ID           NodeID            `cbor:"1,keyasint,omitempty"`
	Availability Availability      `cbor:"2,keyasint,omitempty"` // written by operators
	State        NodeState         `cbor:"3,keyasint,omitempty"` // written by the dispatcher
	Since        time.Time         `cbor:"4,keyasint,omitzero"`  // when State was entered
	Description  NodeDescription   `cbor:"5,keyasint,omitempty"` // written by its agent
	Labels       map[string]string `cbor:"6,keyasint,omitempty"` // node.labels, written by operators
	Role         string            `cbor:"7,keyasint,omitempty"` // "manager" or "worker"
	Joined       time.Time         `cbor:"8,keyasint,omitzero"`
	Issuer       string            `cbor:"9,keyasint,omitempty"`   // of its newest certificate, written with it: the authority's key, in hex
	Key          string            `cbor:"120,keyasint,omitempty"` // of that certificate: SHA-256 of the public key, in hex
	Renewals     uint64            `cbor:"121,keyasint,omitempty"` // of certificates before that one
	Copy         NodeCopy          `cbor:"122,keyasint,omitzero"`
	Claim        NodeCopy          `cbor:"123,keyasint,omitzero"`  // whoever asked last to be the node in place of Description.Instance: that one restarted, or another machine
	Former       []string          `cbor:"124,keyasint,omitempty"` // the last instances that were the node and fell silent; one that is heard again is the node

	// KeepsVolumes is set by `node drain --keep-volumes`, so that no volume moves. It ends with a plain drain,
	// or once the node is both active and ready: an operator may activate it before it has booted.
	KeepsVolumes bool `cbor:"320,keyasint,omitempty" json:",omitempty"`

	// Returned is set if the node had been down or restarted when it first connected to a restored
	// cluster. The original cluster may have replaced its volumes meanwhile; see KeptVolume.Unconfirmed.
	Returned bool `cbor:"430,keyasint,omitempty" json:",omitempty"`
}

// NodeCopy is another machine that says it is a node which is there: its disk was
// copied.
type NodeCopy struct {
	Instance string    `cbor:"1,keyasint,omitempty"` // NodeDescription's
	Address  string    `cbor:"2,keyasint,omitempty"`
	Hostname string    `cbor:"3,keyasint,omitempty"`
	Seen     time.Time `cbor:"4,keyasint,omitzero"` // last, but for a minute
}

// Level is what this build knows of the log's commands and of assignments. It grows
// by one with each release that adds a command or a field of one of them; managers
// tell each other by NodeDescription.Level.
const Level = 27

// DefaultsLevel is the first data level at which all mounts and their backups are protected by default.
const DefaultsLevel = 27

// ChangeLevel is the first data level at which changes are stored as records.
const ChangeLevel = 26

// ConditionsLevel is the first data level at which nodes report pressure and restarts, and keep logs by service.
const ConditionsLevel = 25

// ReplicaLevel is the first data level at which volumes belong to slots and services form quorum groups.
const ReplicaLevel = 24

// EpochLevel is the first data level at which a restored cluster has an Epoch.
const EpochLevel = 23

// ComposeLevel is the first data level at which nodes mount directories of the repository whole,
// and unset variables of an image.
const ComposeLevel = 22

// OwnershipLevel is the first data level at which volumes can be renamed and undeleted, and at which
// nodes keep the writers of different stacks apart.
const OwnershipLevel = 21

// PeerPort is the TCP port on which nodes send each other volumes and images.
const PeerPort = 23772

// VariablesLevel is the first data level that supports stored variables, stopped stacks, roles per
// environment, and cluster settings for policy grants and the API.
const VariablesLevel = 19

// BuildLevel is the first data level that supports builds, image transfers between nodes, image
// updates, pre_start hooks, ordering between stacks and deployment windows.
const BuildLevel = 18

// NodeDescription is what a node says of itself.
type NodeDescription struct {
	Hostname  string            `cbor:"1,keyasint,omitempty"`
	OS        string            `cbor:"2,keyasint,omitempty"` // "linux"
	Arch      string            `cbor:"3,keyasint,omitempty"` // "amd64"
	Resources Resources         `cbor:"4,keyasint,omitempty"` // all that it has
	Labels    map[string]string `cbor:"5,keyasint,omitempty"` // engine.labels
	Build     string            `cbor:"6,keyasint,omitempty"`
	Address   string            `cbor:"7,keyasint,omitempty"`   // host:port where its manager is, or would be, reached
	BusyPorts []Port            `cbor:"8,keyasint,omitempty"`   // host ports that programs other than gitswarm's hold
	DataPath  string            `cbor:"9,keyasint,omitempty"`   // address that other nodes send containers' traffic to
	Level     int               `cbor:"10,keyasint,omitempty"`  // of the log's commands: what this build understands
	Keys      []NodeKey         `cbor:"11,keyasint,omitempty"`  // public ones, by edition: two while they are being renewed
	Repair    Repair            `cbor:"12,keyasint,omitzero"`   // the last one since its daemon began
	HostPorts []HostPort        `cbor:"13,keyasint,omitempty"`  // where it answers by host name while there are routes
	Instance  string            `cbor:"120,keyasint,omitempty"` // random; of the machine, from its start to its end

	Restarting bool `cbor:"122,keyasint,omitempty" json:",omitempty"` // its daemon has stopped cleanly, and its containers keep running
	Halted     bool `cbor:"123,keyasint,omitempty" json:",omitempty"` // its host is shutting down: all containers have stopped, and none starts before the next boot

	Lacks    string `cbor:"71,keyasint,omitempty"` // why it runs no containers: it has no session then
	LowSpace string `cbor:"70,keyasint,omitempty"` // what is left on the disk of its data folder, once that is little; rounded, so that it seldom changes

	HostRoutes []string     `cbor:"170,keyasint,omitempty"` // IPv4 prefixes that the host routes, its gateways and resolvers (/32); sorted
	Paths      []PathReport `cbor:"171,keyasint,omitempty"` // to other nodes, where they do not work as configured

	NetworkMounts []string `cbor:"440,keyasint,omitempty" json:",omitempty"` // mount points of NFS and other shared file systems; sorted

	Unserved Unserved `cbor:"150,keyasint,omitzero"`

	FailingRoutes []FailingRoute `cbor:"470,keyasint,omitempty" json:",omitempty"` // by service and route

	HostFindings []HostFinding `cbor:"480,keyasint,omitempty" json:",omitempty"`

	API APIStatus `cbor:"265,keyasint,omitzero"`

	Volumes *VolumeReport `cbor:"160,keyasint,omitempty"`

	Builder BuilderStatus `cbor:"210,keyasint,omitzero"`

	FloatingIP *FloatingIPReport `cbor:"230,keyasint,omitempty"`

	Health NodeHealth `cbor:"340,keyasint,omitzero" json:",omitzero"`
	MTU    OverlayMTU `cbor:"341,keyasint,omitzero" json:",omitzero"`
}

// Unserved lists the services whose load balancers or routes on a node differ from the
// node's assignment, because applying it keeps failing.
type Unserved struct {
	Services []ServiceID `cbor:"1,keyasint,omitempty"` // sorted
	Reason   string      `cbor:"2,keyasint,omitempty"`
}

// HostPort is a port at which a node answers by host name.
type HostPort struct {
	Port      Port      `cbor:"1,keyasint,omitempty"`
	Publisher ServiceID `cbor:"2,keyasint,omitempty"` // this service has the port instead
	Taken     string    `cbor:"3,keyasint,omitempty"` // why it can't be had otherwise: "nginx (pid 812) has it"
	Secure    bool      `cbor:"4,keyasint,omitempty"` // it is for https://
}

// Answers reports whether the node answers there.
func (p HostPort) Answers() bool { return p.Publisher == "" && p.Taken == "" }

// Repair is what an agent put right because another program had changed it.
type Repair struct {
	At   time.Time `cbor:"1,keyasint,omitzero"` // by the node's clock: it tells one from the next
	Text string    `cbor:"2,keyasint,omitempty"`
}

// NodeKey is the public half of a key that a node has for its conduit.
type NodeKey struct {
	Edition uint64 `cbor:"1,keyasint,omitempty"` // counts how often the cluster has renewed the keys
	Public  string `cbor:"2,keyasint,omitempty"` // of Curve25519, in base64
}
