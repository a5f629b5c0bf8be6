package daemon

import (
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/swarm"
)

// The default directories.
const (
	DefaultDataDir = "/var/lib/gitswarm"
	DefaultRunDir  = "/run/gitswarm"
)

// Config holds the daemon's configuration.
type Config struct {
	DataDir        string
	RunDir         string
	Containerd     string         // socket of the host's containerd; empty means the embedded one
	Runtime        string         // OCI runtime for new containers: crun, runc or a path; empty means crun if it works, otherwise runc
	RegistryConfig string         // path of a Docker-style config.json; empty means none
	SecretCommand  string         // command that prints an external secret that is not set in the cluster; empty means none
	ACMEDNS        string         // DNS provider for ACME DNS-01 challenges, see certificates.ParseRecords; empty disables them
	AddressPool    []netip.Prefix // ranges from which network subnets are allocated; empty means the allocator's default
	Allow          []swarm.Grant  // exceptions to policy for specific stacks
	Listen         string         // host:port on which a manager listens; empty means all addresses
	Advertise      string         // host:port that other nodes dial; empty means the host's routed address
	DataPath       string         // address for overlay network traffic; empty means the Advertise address
	APIListen      string         // host:port of the remote API; empty disables it
	LoginProxy     page.Proxy     // authenticating proxy in front of the remote API; the zero value means none
	MetricsListen  string         // host:port of the Prometheus metrics endpoint; empty disables it
	HTTPListen     string         // host:port of the HTTP reverse proxy; an empty host means all addresses, "" disables it
	HTTPSListen    string         // same as HTTPListen, for HTTPS
	Balancing      string         // service load balancing implementation: auto, ebpf or nft
	Offer          Offer          // the node's labels and generic resources
	Log            *slog.Logger

	FloatingIPCommand   string // routes the floating IP to this node at a cloud provider
	FloatingIPInterface string // empty selects the interface by its subnet

	crashed chan struct{} // signals a new crash report to the running daemon; nil without one
}

// ReadLoginProxy parses the authenticating proxy settings: the header that carries the user name on
// the remote API, and the addresses that are trusted to set it.
func ReadLoginProxy(header string, addresses []string) (page.Proxy, error) {
	proxy := page.Proxy{Header: header}
	for _, text := range addresses {
		address, err := netip.ParseAddr(text)
		prefix := netip.PrefixFrom(address, address.BitLen())
		if err != nil {
			prefix, err = netip.ParsePrefix(text)
		}
		if err != nil {
			return proxy, fmt.Errorf("parse login proxies: %w (use an IP address or CIDR, such as 10.0.0.5)", err)
		}
		proxy.Addresses = append(proxy.Addresses, prefix)
	}
	return proxy, nil
}

// Socket returns the path of the control API's Unix socket.
func (c Config) Socket() string { return filepath.Join(c.RunDir, "gitswarm.sock") }

// Offer holds the node attributes that are configured rather than detected.
type Offer struct {
	Labels  map[string]string       // engine.labels
	Generic []swarm.GenericResource // sorted by kind
}

// pool returns the address pool for network subnets.
func (c Config) pool() allocator.Pool {
	return allocator.Pool{Bases: c.AddressPool, Avoid: hostSubnets(), Routes: hostRoutes(c.Log)}
}
