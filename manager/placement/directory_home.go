package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// needed returns the mounts that tie a service to the node with their files.
func (d directories) needed(service *swarm.Service) []swarm.Mount {
	mounts := hostdir.Needed(revisionOf(d.stack, service), service)
	if len(mounts) == 0 || service.Mode.PerNode() {
		return nil
	}
	return hostdir.Local(mounts, service, d.nodes())
}

// shared returns those of the needed mounts that show a replica the same files as the rest of its stack.
func (d directories) shared(service *swarm.Service, slot int) []swarm.Mount {
	if hostdir.Separate(service, slot) {
		return nil
	}
	return slices.DeleteFunc(d.needed(service), func(m swarm.Mount) bool { return hostdir.Templated(m.Source) })
}

// home returns the node that has a replica's host directories, and whether a user has given up their files. A
// replica without data of its own joins those that share its directories. Otherwise it stays where it last ran:
// a directory that is new to it is prepared there.
func (d directories) home(service swarm.Service, slot int) (node swarm.NodeID, abandoned bool) {
	stack := d.stack.Record.Name
	isForeign := func(c hostdir.Claim) bool { return c.Service.Stack() != stack && d.writes(c) } // a stack shares its directories
	claim, found := d.claims.Home(swarm.NewServiceID(stack, service.Name), slot, &service, isForeign)
	if !found || !d.holds(&service, claim.Node) {
		if node := d.homeOfPeers(&service, slot); node != "" {
			return node, false
		}
	}
	if !found {
		return replicaNode(d.stack, service, slot), false
	}
	mounts := hostdir.Data(&service)
	if len(mounts) == 0 {
		mounts = hostdir.Mounts(&service)
	}
	return claim.Node, d.claims.To(mounts...).AbandonedOn(claim.Node)
}

// holds reports whether a node has data that a service must not start without. A directory at which the image
// keeps its data counts while it is still empty, because some servers write their first file as they stop.
func (d directories) holds(service *swarm.Service, node swarm.NodeID) bool {
	return len(d.heldOn(service, node)) > 0
}

// heldOn returns the paths for which holds is true.
func (d directories) heldOn(service *swarm.Service, node swarm.NodeID) (paths []string) {
	for _, m := range d.needed(service) {
		declared := slices.Contains(hostdir.Declared(service), m.Target)
		if slices.ContainsFunc(d.claims.Overlapping(m), func(c hostdir.Claim) bool {
			related := c.Service.Stack() == d.stack.Record.Name || c.Path == hostdir.Path(m)
			return c.Node == node && related && (c.HasData() || declared && !c.Released)
		}) {
			paths = append(paths, hostdir.Path(m))
		}
	}
	return paths
}

// homeOfPeers returns the node on which a stack has the directories that a replica shares, or "". A service whose
// constraints exclude the node of another one has a directory of its own.
func (d directories) homeOfPeers(service *swarm.Service, slot int) swarm.NodeID {
	mounts := d.shared(service, slot)
	if len(mounts) == 0 {
		return ""
	}
	peers := d.claims.Overlapping(mounts...).Current().Where(func(c hostdir.Claim) bool {
		peer, _ := d.stack.Accepted.Service(c.Service.Name())
		return c.Service.Stack() == d.stack.Record.Name && !c.Released && !peer.Mode.PerNode()
	})
	withData := peers.Where(func(c hostdir.Claim) bool {
		node := nodeIn(d.nodes(), c.Node)
		return !c.Empty && (c.Service.Name() == service.Name || node.ID == "" || service.Fits(&node))
	})
	for _, claims := range []hostdir.Claims{withData.Where(func(c hostdir.Claim) bool { return c.Slot == slot }), withData} {
		if newest, found := claims.Newest(); found {
			return newest.Node
		}
	}

	// Nothing has been written yet. Taking the oldest use makes all replicas agree.
	if peers = peers.Where(func(c hostdir.Claim) bool { return d.admits(service, c.Node) }); len(peers) > 0 {
		return slices.MinFunc(peers, func(a, b hostdir.Claim) int { return a.Since.Compare(b.Since) }).Node
	}
	group := sharingServices(d.stack, *service)
	var oldest swarm.Task
	for _, t := range d.stack.Tasks {
		isPeer := slices.ContainsFunc(group, func(s *swarm.Service) bool { return s.Name == t.Service.Name() })
		placed := t.Status.State.Live() && t.Desired <= swarm.DesiredRun && d.admits(service, t.Node)
		if isPeer && placed && (oldest.Node == "" || t.Created.Before(oldest.Created)) && !d.gaveUp(mounts, t.Node) {
			oldest = t
		}
	}
	return oldest.Node
}

// gaveUp reports whether a user has abandoned the directories on a node that is lost.
func (d directories) gaveUp(mounts []swarm.Mount, node swarm.NodeID) bool {
	return nodeIn(d.nodes(), node).State == swarm.NodeDown && d.claims.Overlapping(mounts...).AbandonedOn(node)
}

// admits reports whether a service may stay on a node, which may be down.
func (d directories) admits(service *swarm.Service, id swarm.NodeID) bool {
	node := nodeIn(d.nodes(), id)
	return node.ID != "" && node.Availability != swarm.NodeDrained && service.Fits(&node)
}

// dataNode returns the value of Task.DataNode for a new task. It is empty if the replica has no data to wait for:
// that was abandoned, or the replica has to leave a node on which nothing was written. A node that is down
// may have files that it has not reported.
func (d directories) dataNode(service swarm.Service, slot int) swarm.NodeID {
	if len(d.needed(&service)) == 0 {
		return ""
	}
	id, abandoned := d.home(service, slot)
	if abandoned || !d.holds(&service, id) && !d.admits(&service, id) {
		return ""
	}
	if !d.holds(&service, id) && nodeIn(d.nodes(), id).State == swarm.NodeDown && slices.ContainsFunc(service.Task.Mounts, swarm.Mount.Named) {
		return "" // its volume makes it wait, and an empty directory must not hold up a failover
	}
	readsOnly := len(hostdir.Data(&service)) == 0
	if claims := d.claims.Overlapping(d.needed(&service)...); readsOnly && (len(claims) == 0 || claims.AbandonedOn(id)) {
		return ""
	}
	return id
}
