package network

import (
	"net/netip"

	"github.com/gitswarm/gitswarm/swarm"
)

// Config is all that a node's network should be. IPv6 addresses
// follow from those of IPv4, see swarm.IPv6.
type Config struct {
	Node      swarm.NodeID
	Nodes     []swarm.AssignedNode // where each node takes containers' traffic; without this one the others are out of reach
	Neighbors []swarm.Neighbor     // containers on other nodes
	Networks  []swarm.AssignedNetwork
	Endpoints []Endpoint              // of the containers on this node
	Services  []swarm.AssignedService // with the backends that take connections now
	Upstream  []string                // resolvers, "address" or "address:port"; empty means those of /etc/resolv.conf
	Router    []netip.AddrPort        // where the reverse proxy listens; open to containers

	ProbeWireGuard bool // keep WireGuard links to the other nodes even without an encrypted network, so that the path is known

	API uint16 // used if Options.API is 0
}

// Endpoint is the place of one container on its networks. It exists from
// before the container starts until after it is gone.
type Endpoint struct {
	Task      swarm.TaskID
	Service   swarm.ServiceID
	Slot      int
	Hostname  string          // empty means that of the task
	Addresses []swarm.Address // one for each network; none leaves the container its loopback alone
	Hosts     []swarm.Host    // extra lines of /etc/hosts; "host-gateway" means the node
	DNS       swarm.DNS
	Callers   swarm.Callers // who may connect to it
	Ports     []swarm.Port  // published in mode host while they are listed: a draining task has none

	Replica    bool // of Service, unlike a one-off command or a cron job's run; see resolvesToSelf
	TakesPorts bool // Docker may have Ports: they are taken from there

	LocalDomains []string   // resolve to LocalAddress for this container, whatever public DNS says
	LocalAddress netip.Addr // IPv4
}

// Reached is what a Set has reached.
type Reached struct {
	Endpoints map[swarm.TaskID]EndpointState
	Conflicts []Conflict      // ports that two of the Config want; the first by name has them
	Keys      []swarm.NodeKey // see Network.Keys
}

// EndpointState is what a container needs of its endpoint. With Err set the
// container must not be started, unless it runs already.
type EndpointState struct {
	NetNS      string // path of the network namespace
	ResolvConf []byte // for /etc/resolv.conf
	Hosts      []byte // for /etc/hosts
	Err        error
}

// Conflict is a published port that cannot be had.
type Conflict struct {
	Port swarm.Port
	By   string // who has it: a service, a task, or a program of the node
}
