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

// The usual folders.
const (
	DefaultDataDir = "/var/lib/gitswarm"
	DefaultRunDir  = "/run/gitswarm"
)

// Config is all that a daemon is told.
type Config struct {
	DataDir        string
	RunDir         string
	Containerd     string         // socket of the host's own; empty means the embedded one
	Runtime        string         // OCI runtime for new containers: crun, runc or a path; empty means crun where it works, else runc
	RegistryConfig string         // docker-style config.json; empty means none
	SecretCommand  string         // prints an external secret that nobody set; empty means none
	ACMEDNS        string         // how DNS records are made for certificates, see certificates.ParseRecords; empty means not at all
	AddressPool    []netip.Prefix // that networks get their subnets from; empty means the allocator's own
	Allow          []swarm.Grant  // what stacks may do although policy refuses it
	Listen         string         // host:port of the managers' port, where this machine is one; empty means every address
	Advertise      string         // host:port that other nodes dial; empty means this machine's routed address
	DataPath       string         // address that containers' traffic is sent to; empty means Advertise's
	APIListen      string         // host:port of the users' API; empty means none
	LoginProxy     page.Proxy     // in front of that API, where users log in; the zero one means none
	MetricsListen  string         // host:port of Prometheus' figures; empty means none
	HTTPListen     string         // host:port where host names are answered by http://; no host means every address, and empty none
	HTTPSListen    string         // likewise by https://
	Balancing      string         // who sends containers to services' replicas: auto, ebpf or nft
	Offer          Offer          // labels and generic resources of the machine
	Log            *slog.Logger
}

// ReadLoginProxy reads from which addresses a header says who asks on the users' port.
func ReadLoginProxy(header string, addresses []string) (page.Proxy, error) {
	proxy := page.Proxy{Header: header}
	for _, text := range addresses {
		address, err := netip.ParseAddr(text)
		prefix := netip.PrefixFrom(address, address.BitLen())
		if err != nil {
			prefix, err = netip.ParsePrefix(text)
		}
		if err != nil {
			return proxy, fmt.Errorf("read login proxies: %w (give an address or CIDR, as in 10.0.0.5)", err)
		}
		proxy.Addresses = append(proxy.Addresses, prefix)
	}
	return proxy, nil
}

// Socket is where the control API listens.
func (c Config) Socket() string { return filepath.Join(c.RunDir, "gitswarm.sock") }

// Offer is what a machine is and has besides what it can tell by itself.
type Offer struct {
	Labels  map[string]string       // engine.labels
	Generic []swarm.GenericResource // by kind
}

// pool is where networks get their addresses.
func (c Config) pool() allocator.Pool {
	return allocator.Pool{Bases: c.AddressPool, Avoid: hostSubnets(), Routes: hostRoutes(c.Log)}
}
