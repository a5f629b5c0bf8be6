package swarm

import (
	"cmp"
	"slices"
	"time"
)

// Assignment is all that one node must run, at one raft index. A node's agent
// keeps the last one and acts on it alone: what is not in it must not be
// there.
type Assignment struct {
	Tasks    []AssignedTask    `cbor:"1,keyasint,omitempty"` // by id
	Networks []AssignedNetwork `cbor:"2,keyasint,omitempty"` // by id; those of the tasks
	Services []AssignedService `cbor:"3,keyasint,omitempty"` // by id; those that the tasks can name, and all that publish ports
	Volumes  []VolumeID        `cbor:"4,keyasint,omitempty"` // that must be removed from the node, sorted

	Neighbors []Neighbor     `cbor:"5,keyasint,omitempty"` // by task
	Nodes     []AssignedNode `cbor:"6,keyasint,omitempty"` // by id; every node that takes containers' traffic, this one among them

	Certificates []AssignedCertificate `cbor:"7,keyasint,omitempty"`  // by first name; every node has all
	Answers      []ChallengeAnswer     `cbor:"8,keyasint,omitempty"`  // by token; likewise
	Balancers    []string              `cbor:"9,keyasint,omitempty"`  // see ClusterSettings; sorted
	Aside        []VolumeID            `cbor:"10,keyasint,omitempty"` // of Volumes, those that the node sets aside; sorted

	Stamps []AssignedVolume `cbor:"160,keyasint,omitempty"` // by id; of the node's volumes, except those that are being copied

	FloatingIPs []FloatingIP `cbor:"230,keyasint,omitempty"` // at most one
	APIRoutes   []APIRoute   `cbor:"265,keyasint,omitempty"` // at most one
}

// AssignedTask is a task as its node sees it.
type AssignedTask struct {
	ID        TaskID    `cbor:"1,keyasint,omitempty"`
	Service   ServiceID `cbor:"2,keyasint,omitempty"`
	Slot      int       `cbor:"3,keyasint,omitempty"`
	Spec      Digest    `cbor:"4,keyasint,omitempty"` // blob: TaskSpec
	Revision  Revision  `cbor:"5,keyasint,omitempty"`
	Desired   Desired   `cbor:"6,keyasint,omitempty"`
	Job       bool      `cbor:"7,keyasint,omitempty"`
	Addresses []Address `cbor:"8,keyasint,omitempty"`

	Generic []GenericResource `cbor:"9,keyasint,omitempty"`  // what it was given of the node's, by kind
	Offline bool              `cbor:"10,keyasint,omitempty"` // another task has its fixed address still: it comes onto no network
	Run     bool              `cbor:"11,keyasint,omitempty"` // it is no replica: nothing shares its network, processes or memory

	Stopping Stopping `cbor:"60,keyasint,omitzero"`
	Reload   *Reload  `cbor:"140,keyasint,omitempty"` // a container that was made before takes the files of Spec in place

	TakesPorts bool `cbor:"61,keyasint,omitempty"` // see StackRecord.TakesPorts: it publishes ports in mode host once it is healthy
	GivesPorts bool `cbor:"62,keyasint,omitempty"` // see StackRecord.GivesPorts

	Exclusive  bool     `cbor:"150,keyasint,omitempty"` // see Task.Exclusive
	DataPaths  []string `cbor:"151,keyasint,omitempty"` // see Task.DataPaths
	NeedsFiles bool     `cbor:"152,keyasint,omitempty"` // Task.DataNode is another node

	VolumesOf TaskID `cbor:"240,keyasint,omitempty"` // the task whose anonymous volumes it shares, see Run.Before

	Lineage          TaskID `cbor:"320,keyasint,omitempty"` // see Task.Lineage
	ExclusiveLineage bool   `cbor:"321,keyasint,omitempty"` // see Task.ExclusiveLineage

	Implicit []Mount `cbor:"400,keyasint,omitempty" json:",omitempty"` // see Task.Implicit

	LogOwner LogOwner `cbor:"350,keyasint,omitzero"`

	// Depth is the length of the longest depends_on chain that starts at its service. When a
	// node shuts down, the deepest tasks of a stack stop first.
	Depth int `cbor:"190,keyasint,omitempty"`
	// DependsOn is that of its service. Managers order first starts; the node orders those after a reboot.
	DependsOn []Dependency `cbor:"191,keyasint,omitempty"`

	Startup Startup `cbor:"360,keyasint,omitzero" json:",omitzero"`

	Database DatabaseImage `cbor:"460,keyasint,omitzero" json:",omitzero"`
}

// Startup tells a node how to treat a replica's container until it first serves.
type Startup struct {
	// Deadline is the progress deadline of a service that has data, and otherwise zero. A container that
	// has never passed its health check is not stopped sooner, because it may be importing or recovering.
	Deadline time.Duration `cbor:"1,keyasint,omitempty"`
	// Awaited is set if another service waits for this one to be healthy.
	Awaited bool `cbor:"2,keyasint,omitempty"`
	// DataDirs are the paths in the container that its first start is expected to fill.
	DataDirs []string `cbor:"3,keyasint,omitempty"`
	// Generation is that of the task. A restart by an operator accepts data that is incomplete.
	Generation uint64 `cbor:"4,keyasint,omitempty"`
	// Claimed has the targets of the bind mounts whose host directories the cluster has a record of. The
	// value is when a user last abandoned the files, in Unix nanoseconds, or 0. Runs have this field too.
	Claimed map[string]int64 `cbor:"9,keyasint,omitempty" json:",omitempty"`
	// DataChange is that of the task, if Task.DataNode is another node.
	DataChange DirectoryChange `cbor:"10,keyasint,omitzero" json:",omitzero"`
	// Required has the targets of the bind mounts that must have files, if Task.DataNode is another node.
	Required []string `cbor:"440,keyasint,omitempty" json:",omitempty"`
	// Protected is set if the service has file backups or a standby copy. The node then reports StrayData.
	Protected bool `cbor:"5,keyasint,omitempty" json:",omitempty"`
	// OptionalPorts is set if the container need not listen on its ports: a sidecar may serve them, or the service
	// has turned rollback_on_errors off.
	OptionalPorts bool `cbor:"500,keyasint,omitempty" json:",omitempty"`
	// AwaitsPorts is that of the service. Without it, a container that does not listen is healthy after a timeout.
	AwaitsPorts bool `cbor:"501,keyasint,omitempty" json:",omitempty"`
	// ClosedBefore has the ports that the service's last healthy container did not open either.
	ClosedBefore PortSet `cbor:"502,keyasint,omitempty" json:",omitempty"`
	// Ports and RoutePorts are those of a new version, whose service may have yet to take them over from another.
	// RoutePorts also has Service.Exposed.
	Ports      []Port   `cbor:"503,keyasint,omitempty" json:",omitempty"`
	RoutePorts []uint16 `cbor:"504,keyasint,omitempty" json:",omitempty"`
}

// AssignedNetwork is a network that a node must have.
type AssignedNetwork struct {
	ID        NetworkID `cbor:"1,keyasint,omitempty"`
	VNI       uint32    `cbor:"2,keyasint,omitempty"`
	Subnet    string    `cbor:"3,keyasint,omitempty"`
	Gateway   string    `cbor:"4,keyasint,omitempty"`
	Internal  bool      `cbor:"5,keyasint,omitempty"`
	MTU       int       `cbor:"6,keyasint,omitempty"`
	Strict    bool      `cbor:"20,keyasint,omitempty"`  // services on it are reached by their Callers alone
	Encrypted bool      `cbor:"7,keyasint,omitempty"`   // nothing of it passes between nodes in clear
	Offline   bool      `cbor:"600,keyasint,omitempty"` // its containers accept connections, but reach no other host
	IPv6      IPv6      `cbor:"8,keyasint,omitzero"`
	KnownAs   string    `cbor:"23,keyasint,omitempty" json:",omitempty"` // its custom name, which is a DNS suffix
}

// Neighbor is a task on another node that has an address on a network of this
// one, whether or not it takes connections.
type Neighbor struct {
	Task      TaskID    `cbor:"1,keyasint,omitempty"`
	Node      NodeID    `cbor:"2,keyasint,omitempty"`
	Addresses []Address `cbor:"3,keyasint,omitempty"`
	Service   ServiceID `cbor:"10,keyasint,omitempty"`
}

// AssignedNode is where a node takes containers' traffic.
type AssignedNode struct {
	ID       NodeID `cbor:"1,keyasint,omitempty"`
	DataPath string `cbor:"2,keyasint,omitempty"` // address:port, "10.0.0.1:4789"

	Conduit uint16    `cbor:"3,keyasint,omitempty"` // port of its conduit with keys of an even edition; the next one is that of odd ones
	Edition uint64    `cbor:"4,keyasint,omitempty"` // of the keys that it should have
	Keys    []NodeKey `cbor:"5,keyasint,omitempty"` // that it has, by edition
	Down    bool      `cbor:"6,keyasint,omitempty"` // nobody hears of it: connections to its containers are ended

	Probe ProbeScope `cbor:"170,keyasint,omitempty"`
}

// AssignedService is a service that a node's containers can reach, or whose
// ports or routes the node serves.
type AssignedService struct {
	ID       ServiceID    `cbor:"1,keyasint,omitempty"`
	Mode     EndpointMode `cbor:"2,keyasint,omitempty"`
	VIPs     []Address    `cbor:"3,keyasint,omitempty"`
	Ports    []Port       `cbor:"4,keyasint,omitempty"` // in mode ingress
	Backends []Backend    `cbor:"5,keyasint,omitempty"` // healthy tasks that are not going away, by task
	Aliases  []Alias      `cbor:"6,keyasint,omitempty"` // further names, by network and name

	PortNames []PortName  `cbor:"10,keyasint,omitempty"` // by name
	Callers   Callers     `cbor:"11,keyasint,omitempty"`
	Others    []Backend   `cbor:"30,keyasint,omitempty"` // where ports are published: live tasks that take no new connections now; old ones go on. By task, without Addresses
	Encrypted bool        `cbor:"7,keyasint,omitempty"`  // it is on an encrypted network: so are connections to its ports, from node to node
	Routes    []Route     `cbor:"40,keyasint,omitempty"` // by name
	Strict    []NetworkID `cbor:"41,keyasint,omitempty"` // of a service with Routes: networks where its Callers alone reach it; sorted
	Idling    Idling      `cbor:"42,keyasint,omitempty"` // of a service with Routes

	// Starting are the tasks that run but are not healthy yet, by task; empty while there
	// are Backends. Internal names and VIPs lead to them; published ports and routes do not.
	Starting []Backend `cbor:"180,keyasint,omitempty"`

	// Named are the live tasks that are not Backends, by task. Their own names resolve, but the service's
	// names do not lead to them. Slot and Hostname are empty where another task has that name.
	Named []Backend `cbor:"181,keyasint,omitempty"`

	Split *TrafficSplit `cbor:"170,keyasint,omitempty"` // of a service with Routes, during a rollout

	Preview *AssignedPreview `cbor:"540,keyasint,omitempty"` // of a preview's service with Routes

	TakesPorts bool `cbor:"61,keyasint,omitempty"` // see StackRecord.TakesPorts
	GivesPorts bool `cbor:"62,keyasint,omitempty"` // see StackRecord.GivesPorts
}

// Alias is a further name of a service on one network.
type Alias struct {
	Network NetworkID `cbor:"1,keyasint,omitempty"`
	Name    string    `cbor:"2,keyasint,omitempty"`
}

// Backend is a task that takes a service's connections.
type Backend struct {
	Task      TaskID    `cbor:"1,keyasint,omitempty"`
	Slot      int       `cbor:"2,keyasint,omitempty"`
	Node      NodeID    `cbor:"3,keyasint,omitempty"`
	Addresses []Address `cbor:"4,keyasint,omitempty"`
	Hostname  string    `cbor:"5,keyasint,omitempty"`
	Entrance  string    `cbor:"6,keyasint,omitempty"` // the one of Addresses that connections to published ports arrive at
	Entrance6 string    `cbor:"7,keyasint,omitempty"` // likewise, of IPv6: a node without the network could not make it of the other

	Ports map[string]RoutePort `cbor:"8,keyasint,omitempty"` // see OlderPorts
}

// PortOf is where a route leads at the task.
func (b Backend) PortOf(r Route) RoutePort {
	if older, differs := b.Ports[r.Name]; differs {
		return older
	}
	return RoutePort{r.Port, r.Scheme}
}

// TargetOf returns the task's port to which a published port leads.
func (b Backend) TargetOf(p Port) uint16 {
	if len(b.Ports) == 0 {
		return p.Target
	}
	return cmp.Or(b.Ports[p.OlderKey()].Port, p.Target)
}

// TargetsOf returns the ports to which a published port leads at any of the service's tasks.
func (s AssignedService) TargetsOf(p Port) []uint16 {
	targets := []uint16{p.Target}
	for _, all := range [][]Backend{s.Backends, s.Others} {
		for _, b := range all {
			if target := b.TargetOf(p); !slices.Contains(targets, target) {
				targets = append(targets, target)
			}
		}
	}
	return targets
}

// BackendOf returns a task's entry, also if it gets no traffic. It is zero for an unknown task.
func (s AssignedService) BackendOf(task TaskID) (Backend, bool) {
	for _, all := range [][]Backend{s.Backends, s.Others} {
		if at := slices.IndexFunc(all, func(b Backend) bool { return b.Task == task }); at >= 0 {
			return all[at], true
		}
	}
	return Backend{}, false
}

// PortsOf returns the published ports with the targets that they have at a task.
func (s AssignedService) PortsOf(task TaskID) []Port {
	ports := slices.Clone(s.Ports)
	if len(ports) == 0 {
		return nil
	}
	b, _ := s.BackendOf(task)
	for i := range ports {
		ports[i].Target = b.TargetOf(ports[i])
	}
	return ports
}

// MostRoutedPorts is how many ports of one service routes may go to.
const MostRoutedPorts = 16

// RoutedPorts lists the ports of its replicas that the service's routes go to.
func (s AssignedService) RoutedPorts() []uint16 {
	ports := s.portsAt(Backend{})
	for _, all := range [][]Backend{s.Backends, s.Others} {
		for _, b := range all {
			if len(b.Ports) > 0 {
				ports = append(ports, s.portsAt(b)...)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// NumberedPorts are the ports of one replica that routes go to. A port keeps its number
// while others come and go, unless they want the same one. 0 is no port.
func (s AssignedService) NumberedPorts(b Backend) (numbered [MostRoutedPorts]uint16) {
	for _, port := range s.portsAt(b) {
		number := port * 40503 >> 12 // Fibonacci hashing; its upper 4 bits
		for numbered[number] != 0 {
			number = (number + 1) % MostRoutedPorts
		}
		numbered[number] = port
	}
	return numbered
}

func (s AssignedService) portsAt(b Backend) []uint16 {
	var ports []uint16
	for _, r := range s.Routes {
		if port := b.PortOf(r).Port; port != 0 && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return ports[:min(len(ports), MostRoutedPorts)]
}
