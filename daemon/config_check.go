package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/net/http/httpguts"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/policy"
)

// Check validates the configuration. The error has one line per invalid setting, and names the
// setting by its key in the configuration file. Without this check, many mistakes would show up
// only long after startup, or only on a manager.
func (c Config) Check() error {
	var problems []error
	check := func(key string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", key, err))
		}
	}
	for _, listen := range [][2]string{{"http_listen", c.HTTPListen}, {"https_listen", c.HTTPSListen}} {
		_, err := listenAddresses(listen[1])
		check(listen[0], err)
	}
	if c.HTTPListen != "" && c.HTTPListen == c.HTTPSListen {
		check("https_listen", errors.New("must differ from http_listen: choose another port"))
	}
	check("api_listen", checkHostPort(c.APIListen))
	check("metrics_listen", checkHostPort(c.MetricsListen))
	check("listen", checkOptionalPort(c.Listen))
	check("advertise", checkOptionalPort(c.Advertise))
	if _, err := netip.ParseAddr(c.DataPath); c.DataPath != "" && err != nil {
		check("data_path", fmt.Errorf("%q is not an IP address: use an address of this node, without a port", c.DataPath))
	}
	if !slices.Contains([]network.Balancing{"", network.BalancingAuto, network.BalancingTables, network.BalancingSockets}, network.Balancing(c.Balancing)) {
		check("service_balancing", fmt.Errorf("%q is unknown: use auto, ebpf or nft", c.Balancing))
	}
	for _, pool := range c.AddressPool {
		if !pool.Addr().Is4() || pool.Bits() > 24 {
			check("address_pool", fmt.Errorf("%s is too small for a network: use an IPv4 range of /24 or larger", pool))
		}
	}
	if len(c.LoginProxy.Addresses) > 0 {
		if !httpguts.ValidHeaderFieldName(c.LoginProxy.Header) {
			check("login_header", fmt.Errorf("%q is not a header name: use one such as X-Forwarded-User", c.LoginProxy.Header))
		}
	}
	for i, grant := range c.Allow {
		check(fmt.Sprintf("allow entry %d", i+1), policy.CheckGrant(grant))
	}
	return errors.Join(problems...)
}

// InCluster reports whether the data directory belongs to a node that has joined a cluster.
func (c Config) InCluster() bool {
	_, err := os.Stat(c.placeFile())
	return err == nil
}

func checkHostPort(address string) error {
	if address == "" {
		return nil
	}
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil || port == "" {
		return fmt.Errorf("%q is not an address: use HOST:PORT, or :PORT for all addresses", address)
	}
	return nil
}

func checkOptionalPort(address string) error {
	_, err := withPort(address, "0.0.0.0", managerPort)
	return err
}
