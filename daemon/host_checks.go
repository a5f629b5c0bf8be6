package daemon

import (
	"context"
	"net"
	"strconv"

	"github.com/gitswarm/gitswarm/daemon/doctor"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c Config) host() doctor.Host {
	return doctor.Host{DataDir: c.DataDir, Runtime: c.Runtime, Containerd: c.Containerd}
}

// monitorHost runs the first checks of the host in the background, because they wait for the kernel.
func (d *daemon) monitorHost(ctx context.Context) <-chan *doctor.Monitor {
	checked := make(chan *doctor.Monitor, 1)
	go func() { checked <- doctor.NewMonitor(ctx, d.config.host(), d.config.networkPrefix(), d.managerPort) }()
	return checked
}

// registerFounder records a cluster's first node as down, with what it lacks. Only its agent's first session
// would record it otherwise, so `init` and `status` would show no node and no reason.
func (d *daemon) registerFounder(ctx context.Context, now membership, lacks string) error {
	running := d.manager()
	if running == nil {
		return nil
	}
	view := running.Store.View()
	if _, founded := view.Cluster(); !founded || len(view.Nodes()) > 0 {
		return nil
	}
	description := describe(nil, d.config.Offer, d.config.Log)
	description.Address, description.DataPath, description.Lacks = now.place.Advertise, now.place.dataPath(), lacks
	peer := now.self.Peer()
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	_, err := running.Store.Propose(ctx, store.Command{PutNode: &swarm.Node{
		ID: peer.Node, Role: swarm.RoleManager, State: swarm.NodeDown, Description: description,
		Issuer: peer.Issuer, Key: peer.Key, Renewals: peer.Renewals,
	}})
	return err
}

// managerPort returns the port on which other nodes reach this node's manager, or 0 on a worker.
func (d *daemon) managerPort() uint16 {
	now, _ := d.membership()
	if !now.manages() {
		return 0
	}
	_, text, _ := net.SplitHostPort(now.place.Listen) // the manager reports an invalid address
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}
