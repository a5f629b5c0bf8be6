package control

// Addresses are where a machine is reached and listens. Empty fields have
// defaults: the address of the route to the others, port 2377, and Advertise's
// host for DataPath.
type Addresses struct {
	Advertise string // host[:port] that other machines dial
	Listen    string // host[:port] to listen on
	DataPath  string // address that containers' traffic goes to
}

// Codes of failures, for programs.
const (
	CodeNoCluster = "no-cluster" // this machine is in none
	CodeLocked    = "locked"     // this manager waits for its unlock key
	CodeJoining   = "joining"    // this machine waits for the managers
	CodeRemoved   = "removed"    // the cluster has removed this machine
	CodeWorker    = "worker"     // this machine is none of the managers
)

// Reach is where a machine is reached and listens.
type Reach struct {
	Advertise string `json:"advertise,omitempty" maxLength:"255" doc:"host[:port] that other nodes connect to"`
	Listen    string `json:"listen,omitempty" maxLength:"255" doc:"host[:port] to listen on; defaults to port 2377 on all addresses"`
	DataPath  string `json:"dataPath,omitempty" maxLength:"255" doc:"address for container traffic; defaults to the advertise address"`
}

// BeginRequest asks this machine to begin a cluster.
type BeginRequest struct {
	Reach
	Autolock         bool     `json:"autolock,omitempty"`
	ForceNew         bool     `json:"forceNew,omitempty" doc:"force a new single-manager cluster from this manager's state"`
	Local            bool     `json:"local,omitempty" doc:"let gitswarm up and gitswarm down manage the cluster"`
	CertExpiry       string   `json:"certExpiry,omitempty" maxLength:"32" doc:"duration, such as 2160h"`
	TaskHistory      int      `json:"taskHistory,omitempty" minimum:"0" maximum:"1000"`
	SnapshotInterval uint64   `json:"snapshotInterval,omitempty" maximum:"10000000" doc:"number of Raft log entries between snapshots"`
	Heartbeat        string   `json:"heartbeat,omitempty" maxLength:"32" doc:"duration, such as 800ms"`
	AddressPool      []string `json:"addressPool,omitempty" maxItems:"16" doc:"CIDR"`
	DataPort         uint16   `json:"dataPort,omitempty" doc:"UDP port for container traffic between nodes; defaults to 4789"`
	WireGuardPort    uint16   `json:"wireguardPort,omitempty" doc:"UDP port for encrypted networks; the next port is also used; defaults to 23770"`
}

// Beginner is the answer about a cluster that began.
type Beginner struct {
	Cluster   string `json:"cluster"`
	Node      string `json:"node"`
	Address   string `json:"address" doc:"host:port that other nodes connect to"`
	UnlockKey string `json:"unlockKey,omitempty" doc:"shown once"`
}

// JoinRequest asks this machine to join a cluster.
type JoinRequest struct {
	Reach
	Token        string `json:"token" minLength:"1" maxLength:"512"`
	Manager      string `json:"manager" minLength:"1" maxLength:"255" doc:"host[:port] of any manager"`
	Availability string `json:"availability,omitempty" enum:"active,paused,drained"`
}
