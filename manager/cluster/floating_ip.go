package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	floatingIPSpacing = 100 * time.Millisecond // batches the reports of many nodes
	floatingIPRecheck = 5 * time.Second        // a node that stays down loses its eligibility without a Raft write
)

// changeFloatingIP applies and validates the floating IP's part of a change.
func changeFloatingIP(s *swarm.FloatingIPSettings, change control.Change, view *store.View) error {
	if v := change.FloatingIPNodes; v != nil {
		s.Nodes = *v
	}
	if v := change.FloatingIPQuorum; v != nil {
		s.NoQuorum = !*v
	}
	switch v := change.FloatingIP; {
	case v == nil || *v == s.Address:
	case *v == "":
		s.Address = ""
	default:
		ip, err := parseFloatingIP(*v, view.Nodes(), view.Networks())
		if err != nil {
			return fmt.Errorf("invalid floating IP %q: %w", *v, err)
		}
		s.Address = ip.String()
	}
	return nil
}

func parseFloatingIP(text string, nodes []swarm.Node, networks []swarm.AllocatedNetwork) (netip.Addr, error) {
	ip, _ := netip.ParseAddr(text)
	if ip = ip.Unmap(); !ip.IsGlobalUnicast() || ip.Zone() != "" {
		return ip, errors.New("must be one unicast address without a prefix length, such as 192.0.2.10 or 2001:db8::10")
	}
	for _, node := range nodes {
		d := node.Description
		advertised, _ := netip.ParseAddrPort(d.Address)
		if advertised.Addr() == ip || d.DataPath == ip.String() || slices.Contains(d.HostRoutes, ip.String()+"/32") {
			return ip, fmt.Errorf("it is an address, gateway or DNS server of node %s; choose an unused address", d.Hostname)
		}
		for _, route := range d.HostRoutes {
			if p, _ := netip.ParsePrefix(route); p.Contains(ip) && p.Bits() < 31 && (p.Addr() == ip || !p.Contains(ip.Next())) {
				return ip, fmt.Errorf("it is the network or broadcast address of %s; choose an address between them", p)
			}
		}
	}
	for _, network := range networks {
		if subnet, _ := netip.ParsePrefix(network.Subnet); subnet.Contains(ip) {
			return ip, fmt.Errorf("it belongs to container network %s; choose an address in the nodes' subnet", network.ID)
		}
	}
	return ip, nil
}

// ReconcileFloatingIP keeps the members of the floating IP's election in line with the settings and
// the nodes, until ctx is canceled. It runs on the leader.
func ReconcileFloatingIP(ctx context.Context, state *store.Store, log *slog.Logger) error {
	reconcile := func(ctx context.Context, _ controller.Request) (requeueAt time.Time, err error) {
		view := state.View()
		c, _ := view.Cluster()
		if c.Settings.FloatingIP.Address == "" && c.FloatingIP.Address == "" {
			return requeueAt, nil
		}
		if next := election.NextConfig(c, view.Nodes(), state.Now()); !reflect.DeepEqual(next, c.FloatingIP) {
			c.FloatingIP = next
			_, err = state.Propose(ctx, store.Command{PutCluster: &c})
		}
		return state.Now().Add(floatingIPRecheck), err
	}
	return controller.Run(ctx, log, controller.Controller{Name: "floating-ip", Store: state, Debounce: floatingIPSpacing, Reconcile: reconcile})
}
