package swarm

import (
	"cmp"
	"io/fs"
	"time"
)

// TaskSpec is what makes a container: two tasks whose TaskSpecs are equal are
// interchangeable. It holds no commit, no author and no bookkeeping, so a new
// Revision that changes none of it replaces nothing.
type TaskSpec struct {
	Image      string            `cbor:"1,keyasint,omitempty"`  // as the compose file writes it
	Manifest   Digest            `cbor:"2,keyasint,omitempty"`  // what Image was resolved to
	Entrypoint []string          `cbor:"3,keyasint,omitempty"`  // nil means the image's own
	Command    []string          `cbor:"4,keyasint,omitempty"`  // nil means the image's own, unless Entrypoint is set
	Env        map[string]string `cbor:"5,keyasint,omitempty"`  // added to the image's own
	Labels     map[string]string `cbor:"6,keyasint,omitempty"`  // of the container
	User       string            `cbor:"7,keyasint,omitempty"`  // "uid[:gid]" or names; empty means the image's own
	WorkingDir string            `cbor:"8,keyasint,omitempty"`  // empty means the image's own
	Hostname   string            `cbor:"9,keyasint,omitempty"`  // empty means the task's id
	ExtraHosts []Host            `cbor:"10,keyasint,omitempty"` // lines of /etc/hosts
	Health     *Healthcheck      `cbor:"11,keyasint,omitempty"` // nil means none: the image's own was resolved into it
	Mounts     []Mount           `cbor:"12,keyasint,omitempty"` // by target
	Files      []File            `cbor:"13,keyasint,omitempty"` // by target: configs, secrets, files of the repository
	StopSignal string            `cbor:"14,keyasint,omitempty"` // empty means the image's own, or SIGTERM
	StopGrace  time.Duration     `cbor:"15,keyasint,omitempty"`
	Init       bool              `cbor:"16,keyasint,omitempty"`
	ReadOnly   bool              `cbor:"17,keyasint,omitempty"`
	ShmSize    int64             `cbor:"18,keyasint,omitempty"` // bytes; 0 means 64 MiB
	Ulimits    []Ulimit          `cbor:"19,keyasint,omitempty"` // by name
	Sysctls    map[string]string `cbor:"20,keyasint,omitempty"`
	CapAdd     []string          `cbor:"21,keyasint,omitempty"` // "NET_ADMIN", sorted
	CapDrop    []string          `cbor:"22,keyasint,omitempty"`
	Devices    []Device          `cbor:"23,keyasint,omitempty"`
	Limits     Resources         `cbor:"24,keyasint,omitempty"`
	Networks   []Attachment      `cbor:"25,keyasint,omitempty"` // by network
	HostPorts  []Port            `cbor:"26,keyasint,omitempty"` // published in mode host
	TTY        bool              `cbor:"27,keyasint,omitempty"`
	StdinOpen  bool              `cbor:"28,keyasint,omitempty"`
	Privileged bool              `cbor:"29,keyasint,omitempty"` // needs a grant
	HostPID    bool              `cbor:"30,keyasint,omitempty"` // pid: host; needs a grant
	HostIPC    bool              `cbor:"31,keyasint,omitempty"` // ipc: host; needs a grant
	HostNet    bool              `cbor:"32,keyasint,omitempty"` // network_mode: host; needs a grant
	Follows    map[string]Digest `cbor:"33,keyasint,omitempty"` // specs of services that this one restarts with, by name: depends_on with restart: true
	DNS        DNS               `cbor:"40,keyasint,omitempty"`

	OOMScoreAdj int   `cbor:"41,keyasint,omitempty"` // how soon the kernel kills it for lack of memory: -1000, never, to 1000, first
	MemorySwap  int64 `cbor:"42,keyasint,omitempty"` // bytes of memory and swap together; 0 means twice Limits.Memory, -1 no limit

	Templates bool `cbor:"50,keyasint,omitempty"` // Hostname, Env, Labels, Mounts and aliases have fields to fill in for each task, see For

	ServiceLabels map[string]string `cbor:"66,keyasint,omitempty"` // of the service, if a template asks for them

	Groups    []string  `cbor:"51,keyasint,omitempty"` // further groups of its processes, by number or by their names in the image, sorted
	Isolation Isolation `cbor:"52,keyasint,omitzero"`
	Share     Share     `cbor:"53,keyasint,omitzero"`

	Logging   Logging `cbor:"60,keyasint,omitzero"`
	PostStart []Hook  `cbor:"54,keyasint,omitempty"` // run in this order once the container has started; if one fails, so has the task
	NetworkOf string  `cbor:"56,keyasint,omitempty"` // service of the stack: the container has the network of that one's task of the same slot
	PIDOf     string  `cbor:"57,keyasint,omitempty"` // service of the stack: the container sees the processes of that one's task of the same slot, and they its own
	IPCOf     string  `cbor:"58,keyasint,omitempty"` // service of the stack: so with shared memory, semaphores and message queues
	IPCShared bool    `cbor:"59,keyasint,omitempty"` // others may have this one as their IPCOf
	PreStop   []Hook  `cbor:"55,keyasint,omitempty"` // run in this order before the container gets its signal, each within StopGrace

	GPUs GPUs `cbor:"65,keyasint,omitzero"`

	Once *Once `cbor:"130,keyasint,omitempty"` // of a Run alone

	// Redact lists values that the node removes from status messages. It is set only in the secret
	// part of a spec.
	Redact []string `cbor:"255,keyasint,omitempty" json:",omitempty"`

	// Leased is set if the task writes to a volume with automatic failover. Its container is killed
	// when its lease expires; see LeaseDuration.
	Leased bool `cbor:"131,keyasint,omitempty"`

	HostAccess HostAccess `cbor:"200,keyasint,omitzero"`

	// KV is set if the container's network namespace serves the key-value store; see KVHost.
	KV bool `cbor:"300,keyasint,omitempty" json:",omitempty"`

	// UnsetEnv names the image's variables that the container does not get, sorted. Compose lists
	// them without a value.
	UnsetEnv []string `cbor:"310,keyasint,omitempty" json:",omitempty"`
}

// HostAccess is how a node judges the bind mounts and devices of a spec, by the paths that
// they resolve to there. It is zero in specs that an earlier release accepted: they run unchecked.
type HostAccess struct {
	Checked bool    `cbor:"1,keyasint,omitempty"`
	Grants  []Grant `cbor:"2,keyasint,omitempty"` // those of the service; only Rule and Value are set
}

// GPU is the kind of a node's resource whose pieces are given to containers as devices.
const GPU = "gpu"

// GPUs are the devices that a container gets for the pieces it reserved of the kind GPU.
type GPUs struct {
	Vendor string   `cbor:"1,keyasint,omitempty"` // as in CDI files, "nvidia.com"; empty if the container gets none
	Count  int64    `cbor:"2,keyasint,omitempty"` // AllPieces for every one of the node's
	Names  []string `cbor:"3,keyasint,omitempty"` // these alone, sorted
}

// Beside is the service of the stack whose task of the same slot the container shares
// something with, and must run on the node of; empty if there is none.
func (t TaskSpec) Beside() string { return cmp.Or(t.NetworkOf, t.PIDOf, t.IPCOf) }

// Hook is a command that runs in a container beside its program.
type Hook struct {
	Command    []string          `cbor:"1,keyasint,omitempty"`
	User       string            `cbor:"2,keyasint,omitempty"` // empty means the container's
	WorkingDir string            `cbor:"3,keyasint,omitempty"` // empty means the container's
	Env        map[string]string `cbor:"4,keyasint,omitempty"` // added to the container's
}

// DNS is what a container looks names up by, where it differs from others. The
// names of the cluster come first in any case.
type DNS struct {
	Servers []string `cbor:"1,keyasint,omitempty"` // IPv4 addresses, asked in this order; none means the node's
	Search  []string `cbor:"2,keyasint,omitempty"` // domains that names are tried in; none means the node's, "." no domain
	Options []string `cbor:"3,keyasint,omitempty"` // of resolv.conf: "ndots:2"
}

// Host is one line of /etc/hosts.
type Host struct {
	Name    string `cbor:"1,keyasint,omitempty"`
	Address string `cbor:"2,keyasint,omitempty"` // "host-gateway" means the node as the container sees it
}

// Healthcheck is how a running container is asked whether it is well.
type Healthcheck struct {
	Test          []string      `cbor:"1,keyasint,omitempty"` // argv, run in the container
	Shell         bool          `cbor:"2,keyasint,omitempty"` // Test[0] is a line for /bin/sh -c
	Interval      time.Duration `cbor:"3,keyasint,omitempty"` // 30 s unless set
	Timeout       time.Duration `cbor:"4,keyasint,omitempty"` // 30 s unless set
	Retries       int           `cbor:"5,keyasint,omitempty"` // 3 unless set
	StartPeriod   time.Duration `cbor:"6,keyasint,omitempty"` // failures within it do not count
	StartInterval time.Duration `cbor:"7,keyasint,omitempty"` // 5 s unless set; used within StartPeriod

	ImageShell []string `cbor:"40,keyasint,omitempty"` // of an image's facts alone: what its lines are run by, instead of /bin/sh -c
}

// MountKind is what a Mount shows.
type MountKind string

// The kinds of mounts.
const (
	MountVolume MountKind = "volume"
	MountBind   MountKind = "bind"
	MountTmpfs  MountKind = "tmpfs"
)

// Mount is storage that a container sees at Target.
type Mount struct {
	Kind        MountKind   `cbor:"1,keyasint,omitempty"`
	Source      string      `cbor:"2,keyasint,omitempty"` // volume: its name in the stack, empty if anonymous; bind: absolute path on the node
	Target      string      `cbor:"3,keyasint,omitempty"`
	ReadOnly    bool        `cbor:"4,keyasint,omitempty"`
	Size        int64       `cbor:"5,keyasint,omitempty"` // tmpfs: bytes; 0 means unlimited
	Mode        fs.FileMode `cbor:"6,keyasint,omitempty"` // tmpfs: permission bits; 0 means 1777
	NoCopy      bool        `cbor:"7,keyasint,omitempty"` // volume: do not copy what the image has at Target
	Subpath     string      `cbor:"8,keyasint,omitempty"`
	CreateHost  bool        `cbor:"9,keyasint,omitempty"` // bind: make Source when it is absent
	Propagation string      `cbor:"10,keyasint,omitempty"`
	Options     []string    `cbor:"11,keyasint,omitempty"` // tmpfs: further mount options, "noexec"

	MakeSubpath bool `cbor:"100,keyasint,omitempty"` // volume: make Subpath when it is absent

	Volume     string    `cbor:"101,keyasint,omitempty"` // bind, filesystem: the volume whose driver_opts ask for it; an empty one begins with what the image has at Target
	Filesystem string    `cbor:"102,keyasint,omitempty"` // filesystem: "nfs", "nfs4", "cifs", "smb3" or "tmpfs"; Source is its device, Options are those of mount(8)
	Passwords  Passwords `cbor:"103,keyasint,omitempty"` // filesystem: further options

	Folders []string `cbor:"104,keyasint,omitempty"` // volume: those to make below Subpath when they are absent, sorted

	WorkTree bool `cbor:"105,keyasint,omitempty" json:",omitempty"` // bind: Source belongs to the project that `gitswarm up` runs

	Implicit Implicit `cbor:"400,keyasint,omitempty" json:",omitempty"` // volume: never set in a stored spec

	Repository bool `cbor:"450,keyasint,omitempty" json:",omitempty"` // volume: it holds the File with the same Target; never set in a stored spec
}

// DockerAPI is the Source of a bind mount that shows what gitswarm's own containers may
// read of the cluster by Docker's API. Nodes have a socket for each such container, which
// is not at this path.
const DockerAPI = "/run/gitswarm/docker-api.sock"

// FileKind says how a File's content is kept.
type FileKind string

// The kinds of files.
const (
	FileConfig FileKind = "config" // tmpfs on the node
	FileSecret FileKind = "secret" // tmpfs on the node, sealed everywhere else
	FileRepo   FileKind = "repo"   // a file of the repository, mounted read-only

	// FileDirectory is a directory of the repository. Its Content is the root of a tree of blobs;
	// see internal/filetree.
	FileDirectory FileKind = "directory"
)

// File is content of the revision that a container sees at Target.
type File struct {
	Kind    FileKind    `cbor:"1,keyasint,omitempty"`
	Name    string      `cbor:"2,keyasint,omitempty"` // of the config or secret, or the path in the repository
	Target  string      `cbor:"3,keyasint,omitempty"` // absolute
	Content Digest      `cbor:"4,keyasint,omitempty"` // blob
	Mode    fs.FileMode `cbor:"5,keyasint,omitempty"` // permission bits; 0 means 0444
	UID     uint32      `cbor:"6,keyasint,omitempty"`
	GID     uint32      `cbor:"7,keyasint,omitempty"`

	Template bool `cbor:"8,keyasint,omitempty"` // Content has fields to fill in for each task, see FillFile

	Writable bool `cbor:"9,keyasint,omitempty" json:",omitempty"` // of the repository: it becomes a volume when it is written
}

// Ulimit is a process limit.
type Ulimit struct {
	Name string `cbor:"1,keyasint,omitempty"` // "nofile"
	Soft int64  `cbor:"2,keyasint,omitempty"` // -1 means unlimited
	Hard int64  `cbor:"3,keyasint,omitempty"`
}

// Device is a device of the node that a container sees.
type Device struct {
	Source      string `cbor:"1,keyasint,omitempty"`
	Target      string `cbor:"2,keyasint,omitempty"`
	Permissions string `cbor:"3,keyasint,omitempty"` // "rwm"
}

// Resources are amounts of what a node has. Zero means no limit, or nothing reserved.
type Resources struct {
	NanoCPUs int64 `cbor:"1,keyasint,omitempty"` // 10⁹ is one core
	Memory   int64 `cbor:"2,keyasint,omitempty"` // bytes
	Pids     int64 `cbor:"3,keyasint,omitempty"`

	Generic []GenericResource `cbor:"4,keyasint,omitempty"` // by kind
}

// Attachment puts a container on a network.
type Attachment struct {
	Network string   `cbor:"1,keyasint,omitempty"` // as its stack calls it, see FindNetwork
	Aliases []string `cbor:"2,keyasint,omitempty"` // further names, sorted
	Address string   `cbor:"3,keyasint,omitempty"` // fixed; empty means any that is free

	Address6 string `cbor:"4,keyasint,omitempty"` // fixed, beside Address; empty means the one that follows from it
}

// ExternalContent marks a File that refers to an external secret or config. The File's Name and
// Content fields consist of this prefix followed by the object's name in the cluster.
const ExternalContent = "external:"
