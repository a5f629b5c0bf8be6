package dispatcher

import (
	"fmt"
	"net"

	"github.com/gitswarm/gitswarm/swarm"
)

// checkOwnAddress refuses a node that advertises the floating IP. With an assignment, it would configure
// the address permanently, as a node behind NAT does.
func checkOwnAddress(d swarm.NodeDescription, cluster swarm.Cluster) error {
	floating := net.ParseIP(cluster.Settings.FloatingIP.Address)
	host, _, _ := net.SplitHostPort(d.Address)
	if floating != nil && (floating.Equal(net.ParseIP(host)) || floating.Equal(net.ParseIP(d.DataPath))) {
		return fmt.Errorf("the node advertises the floating IP %s: set --advertise and --data-path to its own address", floating)
	}
	return nil
}
