package swarm

import (
	"cmp"
	"slices"
	"time"
)

// Stack is one Compose project, rendered: merged, interpolated, defaulted,
// with images pinned and file contents named by digest. It holds nothing of
// where it came from, so equal content has an equal digest whatever commit
// brought it.
type Stack struct {
	Name     StackName `cbor:"1,keyasint,omitempty"`
	Builds   []Build   `cbor:"215,keyasint,omitempty"` // that an Unbuilt revision requests, dependencies first
	Services []Service `cbor:"2,keyasint,omitempty"`   // by name
	Networks []Network `cbor:"3,keyasint,omitempty"`   // by name; those that services use
	Volumes  []Volume  `cbor:"4,keyasint,omitempty"`   // by name
	Was      StackName `cbor:"5,keyasint,omitempty"`   // the stack's former name (x-gitswarm: {was: OLD})

	Exposed []string `cbor:"255,keyasint,omitempty" json:",omitempty"` // stored variables used in keys that are not secret, sorted

	// Dir is the stack's directory in the tree, if it has writable mounts of the repository. Their volumes are
	// named after their paths from there. If it is empty, StackRecord.Path applies.
	Dir string `cbor:"450,keyasint,omitempty" json:"-"`
}

// Service returns the service of that name.
func (s *Stack) Service(name string) (Service, bool) {
	if s == nil {
		return Service{}, false
	}
	for _, service := range s.Services {
		if service.Name == name {
			return service, true
		}
	}
	return Service{}, false
}

// Rendered says which Stack a commit gave: where it came from, and the digest
// of its content. The Stack itself is the blob of that digest.
type Rendered struct {
	Revision  Revision  `cbor:"1,keyasint,omitempty"`
	Content   Digest    `cbor:"2,keyasint,omitempty"` // blob: Stack
	Author    string    `cbor:"3,keyasint,omitempty"`
	Subject   string    `cbor:"4,keyasint,omitempty"` // first line of the commit message
	Committed time.Time `cbor:"5,keyasint,omitzero"`

	// Unbuilt marks Content that lacks the images of some services. It can be a Head, but is never
	// Accepted.
	Unbuilt bool `cbor:"215,keyasint,omitempty"`

	Variables Digest `cbor:"255,keyasint,omitempty"` // secret blob: the stored variables that it was rendered with

	Uses VariableUse `cbor:"375,keyasint,omitempty" json:"-"` // outside of Content, whose digest must not depend on it

	Override bool `cbor:"600,keyasint,omitempty" json:"-"` // a file was merged only because of its name, such as compose.override.yaml
}

// Mode says how many tasks a service has, and whether they end.
type Mode string

// The modes of Compose's deploy.mode.
const (
	Replicated    Mode = "replicated" // Replicas slots, numbered from 1
	Global        Mode = "global"     // one task on each node that fits
	ReplicatedJob Mode = "replicated-job"
	GlobalJob     Mode = "global-job"
)

// Job reports whether tasks of this mode are meant to end.
func (m Mode) Job() bool { return m == ReplicatedJob || m == GlobalJob }

// PerNode reports whether this mode has one task for each node.
func (m Mode) PerNode() bool { return m == Global || m == GlobalJob }

// EndpointMode says what a service's name resolves to.
type EndpointMode string

// The endpoint modes of Compose.
const (
	VIP   EndpointMode = "vip"
	DNSRR EndpointMode = "dnsrr"
)

// Service is one entry of a Stack: what to run and how many copies. What
// changes the container is in Task; a change of anything else replaces no
// task.
type Service struct {
	Name          string            `cbor:"1,keyasint,omitempty"`
	Task          TaskSpec          `cbor:"2,keyasint,omitempty"`
	Spec          Digest            `cbor:"3,keyasint,omitempty"` // of Task, which is also a blob
	Mode          Mode              `cbor:"4,keyasint,omitempty"`
	Replicas      int               `cbor:"5,keyasint,omitempty"`
	Labels        map[string]string `cbor:"6,keyasint,omitempty"` // deploy.labels
	Endpoint      EndpointMode      `cbor:"7,keyasint,omitempty"`
	Ports         []Port            `cbor:"8,keyasint,omitempty"` // published in mode ingress
	Reservations  Resources         `cbor:"9,keyasint,omitempty"` // scheduling only
	Restart       RestartPolicy     `cbor:"10,keyasint,omitempty"`
	Update        RolloutPolicy     `cbor:"11,keyasint,omitempty"`
	Rollback      RolloutPolicy     `cbor:"12,keyasint,omitempty"`
	DependsOn     []Dependency      `cbor:"13,keyasint,omitempty"`  // by service name
	Constraints   []string          `cbor:"14,keyasint,omitempty"`  // "node.role==worker"
	Deadline      time.Duration     `cbor:"15,keyasint,omitempty"`  // x-gitswarm.progress_deadline: a new task must be healthy within it
	RollbackGroup string            `cbor:"16,keyasint,omitempty"`  // x-gitswarm.rollback_group
	Reversible    bool              `cbor:"17,keyasint,omitempty"`  // x-gitswarm.reversible: a completed job does not stop a rollback
	Line          int               `cbor:"18,keyasint,omitempty"`  // where the compose file declares it, for messages; not hashed into Spec
	Image         ImageFacts        `cbor:"19,keyasint,omitempty"`  // what Task.Image was resolved to; kept while that string is unchanged
	BuildID       string            `cbor:"215,keyasint,omitempty"` // of the Build that provides Image
	Spread        []string          `cbor:"20,keyasint,omitempty"`  // placement preferences in their order: "node.labels.zone"
	MaxPerNode    int               `cbor:"21,keyasint,omitempty"`  // replicas on one node; 0 means unlimited
	Rebalance     bool              `cbor:"22,keyasint,omitempty"`  // x-gitswarm.rebalance: auto
	PortNames     []PortName        `cbor:"30,keyasint,omitempty"`  // by name
	Callers       Callers           `cbor:"31,keyasint,omitempty"`  // x-gitswarm.allow
	Names         []string          `cbor:"32,keyasint,omitempty"`  // further ones, on all its networks; sorted
	Stopping      Stopping          `cbor:"60,keyasint,omitzero"`   // where that is not as Task says, which is what runs
	Backup        *BackupPolicy     `cbor:"130,keyasint,omitempty"`
	BackupOptOut  BackupOptOut      `cbor:"410,keyasint,omitzero" json:",omitzero"`
	Standby       *StandbyPolicy    `cbor:"132,keyasint,omitempty"`
	OnChange      OnChange          `cbor:"140,keyasint,omitzero"`  // x-gitswarm.on_change
	Schedule      Schedule          `cbor:"131,keyasint,omitzero"`  // x-gitswarm.schedule
	Routes        []Route           `cbor:"150,keyasint,omitempty"` // by name; what x-gitswarm.http and the labels say
	Overlap       bool              `cbor:"160,keyasint,omitempty"` // x-gitswarm.overlap: two of its containers may write the same files, see OrderOf

	PreStart *PreStart `cbor:"240,keyasint,omitempty"` // set if the entry is a step of another service

	Env        map[string]EnvEntry `cbor:"255,keyasint,omitempty" json:",omitempty"` // for display; nil if Task has no secret part
	SealedRest Digest              `cbor:"256,keyasint,omitempty" json:",omitempty"` // keyed digest of that part without the environment; not a blob

	Build *BuildSpec `cbor:"220,keyasint,omitempty" json:",omitempty"` // nil if the image is pulled

	ImageUpdate UpdatePolicy `cbor:"235,keyasint,omitzero"` // x-gitswarm.update

	Canary           Canary `cbor:"170,keyasint,omitzero"`  // x-gitswarm.canary
	RollbackOnErrors *bool  `cbor:"171,keyasint,omitempty"` // x-gitswarm.rollback_on_errors; nil selects the default

	LeaderLock string `cbor:"301,keyasint,omitempty" json:",omitempty"` // x-gitswarm.leader_lock: the replica that locks this key is replaced last
	Quorum     string `cbor:"302,keyasint,omitempty" json:",omitempty"` // x-gitswarm.quorum: the name of its group within the stack; true gives the service's own name

	NeverRebalance bool `cbor:"303,keyasint,omitempty" json:",omitempty"` // x-gitswarm.rebalance: never; stored only with StackRecord.KeepsSpread

	// AwaitsPorts is set if the service has ports or routes, except in revisions of release 0.5.0 and earlier. Those
	// may have become healthy without listening, and must be able to do so again.
	AwaitsPorts bool `cbor:"500,keyasint,omitempty" json:"-"`

	// Exposed has the ports under expose: of a stateless service that only the services which depend on it call.
	Exposed PortSet `cbor:"501,keyasint,omitempty" json:"-"`

	// UnsetEnv names the variables that Compose lists without a value, sorted. Task.UnsetEnv has those
	// that the image may set, so that the others replace no container.
	UnsetEnv []string `cbor:"310,keyasint,omitempty" json:",omitempty"`
}

// Callers say who may connect to a service. The zero Callers are all that share
// a network with it, but for a strict one, and whoever reaches a published port.
type Callers struct {
	Limited     bool        `cbor:"1,keyasint,omitempty"` // to Services; without any, to nobody
	Services    []ServiceID `cbor:"2,keyasint,omitempty"` // "shop/web", or "shop/*" for all of a stack; sorted
	Unpublished bool        `cbor:"3,keyasint,omitempty"` // published ports are no way in either
}

// Name reports whether the service is one of Services.
func (c Callers) Name(service ServiceID) bool {
	return slices.Contains(c.Services, service) || slices.Contains(c.Services, NewServiceID(service.Stack(), "*"))
}

// ImageFacts is what a registry told of an image.
type ImageFacts struct {
	Manifest   Digest       `cbor:"1,keyasint,omitempty"`
	Platforms  []string     `cbor:"2,keyasint,omitempty"` // "linux/amd64", sorted
	Health     *Healthcheck `cbor:"3,keyasint,omitempty"`
	StopSignal string       `cbor:"4,keyasint,omitempty"`
	Volumes    []string     `cbor:"100,keyasint,omitempty"` // paths in the container where it says that it keeps data, sorted
	Ports      []string     `cbor:"5,keyasint,omitempty"`   // that it exposes, sorted: "80/tcp"

	// Env names the variables that the image sets, sorted. It is empty if they are not known, as for
	// an image that is built or pushed.
	Env []string `cbor:"310,keyasint,omitempty" json:",omitempty"`

	// Database, Major and DataDir are what the variables of a database's image declare, such as PG_MAJOR and PGDATA.
	Database DatabaseType `cbor:"311,keyasint,omitempty" json:",omitempty"`
	Major    string       `cbor:"312,keyasint,omitempty" json:",omitempty"` // "18", or "11.4" where two numbers name a release series
	DataDir  string       `cbor:"313,keyasint,omitempty" json:",omitempty"`
}

// Port is a published port.
type Port struct {
	Target    uint16   `cbor:"1,keyasint,omitempty"` // in the container
	Published uint16   `cbor:"2,keyasint,omitempty"` // on the host; 0 asks for one of 30000–32767
	Protocol  Protocol `cbor:"3,keyasint,omitempty"`
	Host      bool     `cbor:"4,keyasint,omitempty"` // mode host: only where a task runs
	Address   string   `cbor:"5,keyasint,omitempty"` // host address to listen on; empty means every one

	ProxyHeader bool `cbor:"6,keyasint,omitempty"` // connections begin with a header of the PROXY protocol, version 2; TCP alone
	PreferLocal bool `cbor:"7,keyasint,omitempty"` // a node with healthy replicas sends connections to no others; not with Host
}

// SameAs reports whether both are published under one number and protocol.
// Published 0 is the same as none: it is not chosen yet.
func (p Port) SameAs(other Port) bool {
	return p.Published != 0 && p.Published == other.Published && cmp.Or(p.Protocol, TCP) == cmp.Or(other.Protocol, TCP)
}

// Excludes reports whether a node can't publish both: they have one number and
// protocol, and no addresses that keep them apart.
func (p Port) Excludes(other Port) bool {
	apart := p.Address != other.Address && !p.everywhere() && !other.everywhere()
	return p.SameAs(other) && !apart
}

func (p Port) everywhere() bool {
	return p.Address == "" || p.Address == "0.0.0.0" || p.Address == "::"
}

// PortName is what a port of a container is called: others find it as
// _NAME._PROTOCOL.SERVICE.
type PortName struct {
	Name     string   `cbor:"1,keyasint,omitempty"` // "http"
	Protocol Protocol `cbor:"2,keyasint,omitempty"`
	Port     uint16   `cbor:"3,keyasint,omitempty"`
}

// Protocol is a transport protocol as Compose writes it.
type Protocol string

// The protocols of published ports.
const (
	TCP  Protocol = "tcp"
	UDP  Protocol = "udp"
	SCTP Protocol = "sctp"
)

// Condition is when a dependency counts as met.
type Condition string

// The conditions of Compose's depends_on.
const (
	ServiceStarted   Condition = "service_started"
	ServiceHealthy   Condition = "service_healthy"
	ServiceCompleted Condition = "service_completed_successfully"
)

// Dependency is one entry of depends_on.
type Dependency struct {
	Service   string    `cbor:"1,keyasint,omitempty"`
	Condition Condition `cbor:"2,keyasint,omitempty"`
	Optional  bool      `cbor:"3,keyasint,omitempty"` // required: false
	Restart   bool      `cbor:"4,keyasint,omitempty"`
}

// RestartCondition says after which exits a task gets a successor.
type RestartCondition string

// The restart conditions of Compose.
const (
	RestartAny       RestartCondition = "any"
	RestartOnFailure RestartCondition = "on-failure"
	RestartNone      RestartCondition = "none"
)

// RestartPolicy says what follows an exit outside of a rollout.
type RestartPolicy struct {
	Condition   RestartCondition `cbor:"1,keyasint,omitempty"`
	Delay       time.Duration    `cbor:"2,keyasint,omitempty"`
	MaxAttempts int              `cbor:"3,keyasint,omitempty"` // per slot; 0 means unlimited
	Window      time.Duration    `cbor:"4,keyasint,omitempty"` // how far back attempts count, in time that the containers ran; 0 means for ever

	Implicit bool `cbor:"180,keyasint,omitempty"` // the Compose file sets no policy, see Service.Completed
}

// FailureAction says what follows the failure of a rollout.
type FailureAction string

// The failure actions of Compose.
const (
	FailurePause    FailureAction = "pause"
	FailureContinue FailureAction = "continue"
	FailureRollback FailureAction = "rollback"
)

// Order says which of the old and the new task gives way.
type Order string

// The orders of Compose.
const (
	StopFirst  Order = "stop-first"
	StartFirst Order = "start-first"
)

// AutoOrder is stored for a service that receives traffic, has no data and sets no order. It means start-first for
// as long as that holds; see Service.OrderOf. Release 0.5.0 stored stop-first instead, and reads this as stop-first.
const AutoOrder Order = "auto"

// RolloutPolicy is Compose's update_config or rollback_config.
type RolloutPolicy struct {
	Parallelism     int           `cbor:"1,keyasint,omitempty"` // 0 means all at once
	Delay           time.Duration `cbor:"2,keyasint,omitempty"`
	OnFailure       FailureAction `cbor:"3,keyasint,omitempty"`
	Monitor         time.Duration `cbor:"4,keyasint,omitempty"` // how long a new task must stay healthy
	MaxFailureRatio float64       `cbor:"5,keyasint,omitempty"` // 0 <= ratio <= 1
	Order           Order         `cbor:"6,keyasint,omitempty"`
}

// Network is a network that a stack declares.
type Network struct {
	Name       string            `cbor:"1,keyasint,omitempty"`
	Internal   bool              `cbor:"2,keyasint,omitempty"`
	Attachable bool              `cbor:"3,keyasint,omitempty"`
	Subnet     string            `cbor:"4,keyasint,omitempty"` // CIDR; empty asks the allocator
	Gateway    string            `cbor:"5,keyasint,omitempty"`
	MTU        int               `cbor:"6,keyasint,omitempty"`
	Labels     map[string]string `cbor:"7,keyasint,omitempty"`
	External   bool              `cbor:"8,keyasint,omitempty"`  // belongs to the cluster or to another stack
	Range      string            `cbor:"9,keyasint,omitempty"`  // CIDR within Subnet that addresses are given from; empty means all of it
	Reserved   []string          `cbor:"10,keyasint,omitempty"` // addresses that are never given, sorted
	Strict     bool              `cbor:"20,keyasint,omitempty"` // x-gitswarm.isolation: services on it are reached by their Callers alone
	Encrypted  bool              `cbor:"21,keyasint,omitempty"` // between nodes
	IPv6       IPv6              `cbor:"22,keyasint,omitzero"`
	KnownAs    string            `cbor:"23,keyasint,omitempty"` // of a stack's own: the name by which other stacks find it too

	Plaintext bool `cbor:"600,keyasint,omitempty" json:",omitempty"` // encrypt: false; without this and Encrypted, the cluster's default applies
}

// Volume is a named volume that a stack declares.
type Volume struct {
	Name     string            `cbor:"1,keyasint,omitempty"`
	Labels   map[string]string `cbor:"2,keyasint,omitempty"`
	External bool              `cbor:"3,keyasint,omitempty"`
	Folder   string            `cbor:"100,keyasint,omitempty"` // what the compose file mounts it as, relative to the stack's folder: "data"; empty if it is declared
	KnownAs  string            `cbor:"101,keyasint,omitempty"` // of a stack's own: the name by which other stacks find it too

	Was VolumeID `cbor:"102,keyasint,omitempty" json:",omitempty"` // its former name (x-gitswarm: {was: STACK/VOLUME})
	ID  VolumeID `cbor:"103,keyasint,omitempty" json:",omitempty"` // set if it was created under another name; see VolumeName

	Implicit bool `cbor:"400,keyasint,omitempty" json:",omitempty"` // see Stack.WithImplicitVolumes

	Repository bool `cbor:"450,keyasint,omitempty" json:",omitempty"` // Folder is a path of the repository that has been written to; never stored
}
