package outage

import (
	"fmt"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// addVolumes adds the volumes and host directories, except those of previews and of removed stacks.
func (c *comparison) addVolumes() {
	names := ownership.Names(c.before.VolumeNames)
	during := c.before
	during.Nodes = c.after.Nodes
	for _, v := range c.before.Volumes {
		if !c.fails(v.Node) || !v.Current() || !v.Orphan.IsZero() {
			continue
		}
		record, owned := c.before.Record(names.Owner(v.ID))
		hidden := c.request.Shows != nil && (!owned || !c.request.Shows(record))
		if leftBehind := !owned && hostdir.IsVolume(v.ID); record.Preview != nil || hidden || leftBehind {
			continue
		}
		d := outageplan.AffectedData{Kind: "volume", Name: names.Of(v.ID).Shown(), Node: c.before.Hostname(v.Node), Copy: during.NewestCopy(v)}
		later := c.recordAfter(v)
		switch {
		case later.Failover.From == v.Node:
			d.Copy = during.StandbyCopy(v)
			d.Recovery, d.Summary = outageplan.ByFailover, c.loss(d.Copy)+"; fails over to "+c.after.Hostname(later.Node)
		case d.Copy == nil:
			d.Recovery, d.Summary = outageplan.Lost, "everything; no standby copy or backup survives"
		case d.Copy.Kind == "standby":
			d.Recovery = outageplan.ByStandby
			d.Summary = fmt.Sprintf("%s; `gitswarm volume restore` uses the standby copy on %s", c.loss(d.Copy), d.Copy.Where)
			if later.Standby.Waiting != "" {
				d.Summary += " (not automatic: " + later.Standby.Waiting + ")"
			}
		default:
			d.Recovery = outageplan.ByBackup
			d.Summary = fmt.Sprintf("%s; `gitswarm volume restore` uses %s on %s", c.loss(d.Copy), describe(d.Copy), d.Copy.Where)
		}
		c.addData(d, record.Name, c.usersOf(record, v.ID))
	}
}

func describe(c *status.Copy) string {
	if c.Kind == string(copies.Backup) {
		return "the backup"
	}
	return copies.Describe(c.ID)
}

// recordAfter returns the record of the same data after the outage: on the standby node if it has failed over.
func (c *comparison) recordAfter(v swarm.KeptVolume) swarm.KeptVolume {
	for _, later := range c.after.Volumes {
		if later.ID == v.ID && later.Current() && (later.Node == v.Node || later.Node == v.Standby.Node && later.Failover.From == v.Node) {
			return later
		}
	}
	return swarm.KeptVolume{}
}

// usersOf returns the services of a stack that mount a volume.
func (c *comparison) usersOf(record swarm.StackRecord, id swarm.VolumeID) (users []swarm.Service) {
	if content, _ := c.before.ContentOf(status.Target(record)); content != nil {
		for _, service := range hostdir.AsVolumes(content, ownership.Names(c.before.VolumeNames).Resolve).Services {
			if service.Task.MountsVolume(record.Name, id) {
				users = append(users, service)
			}
		}
	}
	return users
}

// loss describes the writes that are missing from a copy.
func (c *comparison) loss(of *status.Copy) string {
	switch {
	case of == nil:
		return "the writes since the last sync"
	case of.Complete:
		return "nothing"
	}
	return "the last " + status.Ago(c.before.Now.Sub(of.Taken)) + " of writes"
}

// addData adds an entry. Data that its users do not need from this node requires no recovery.
func (c *comparison) addData(d outageplan.AffectedData, stack swarm.StackName, users []swarm.Service) {
	all := func(is func(swarm.Service) bool) bool {
		return len(users) > 0 && !slices.ContainsFunc(users, func(s swarm.Service) bool { return !is(s) })
	}
	switch {
	case d.Recovery == outageplan.ByFailover:
	case all(func(s swarm.Service) bool { return s.Mode.PerNode() }):
		d.Recovery, d.Summary = outageplan.PerNode, "this node's own data of a global service"
	case all(func(s swarm.Service) bool { return c.keepsQuorum(swarm.NewServiceID(stack, s.Name)) }):
		d.Recovery, d.Summary = outageplan.ByMembers, "this member's copy; a majority of its quorum group survives"
	}
	c.report.Data = append(c.report.Data, d)
}

// addLocalData adds the writable bind mounts of replicas that last ran on a failed node, unless they are volumes.
func (c *comparison) addLocalData(replicas []replica) {
	for _, r := range replicas {
		var last swarm.Task
		for _, task := range r.tasks {
			if !task.Status.Started.IsZero() {
				last = task
			}
		}
		if !c.fails(last.Node) || last.Desired == swarm.DesiredRemove {
			continue
		}
		for _, dir := range r.service.WrittenFolders() {
			if c.isVolume(r.Service.Stack(), last.Node, dir) {
				continue
			}
			c.addData(outageplan.AffectedData{
				Kind: "bind-mount", Name: string(r.Service.Stack()) + "/" + swarm.SlotName(r.Service.Name(), r.Slot) + ":" + dir,
				Node: c.before.Hostname(last.Node), Recovery: outageplan.Lost, Summary: "everything, unless the host directory is a shared mount",
			}, r.Service.Stack(), []swarm.Service{r.service})
		}
	}
}

// isVolume reports whether a directory of a node is one of a stack's volumes, or part of one.
func (c *comparison) isVolume(stack swarm.StackName, node swarm.NodeID, dir string) bool {
	return slices.ContainsFunc(c.before.Volumes, func(v swarm.KeptVolume) bool {
		root, isHost := hostdir.PathOf(v.ID)
		contains := isHost && hostdir.RootOf([]string{root}, path.Clean(dir)) != ""
		return contains && v.Node == node && ownership.Names(c.before.VolumeNames).Owner(v.ID) == stack
	})
}

// addImages adds the built and pushed images that services use, and that only failed nodes keep.
func (c *comparison) addImages() {
	shown := func(service swarm.ServiceID) bool {
		record, _ := c.before.Record(service.Stack())
		return record.Preview == nil && (c.request.Shows == nil || c.request.Shows(record))
	}
	for _, image := range c.before.Images {
		at := slices.IndexFunc(image.Nodes, c.fails)
		if at < 0 || slices.ContainsFunc(image.Nodes, c.isUp) || !slices.ContainsFunc(image.Services, shown) {
			continue
		}
		d := outageplan.AffectedData{Kind: "image", Name: image.Name(), Node: c.before.Hostname(image.Nodes[at]), Recovery: outageplan.ByRebuild}
		switch {
		case !image.Pushed:
			d.Summary = "the stored copies; it is rebuilt from git"
		case len(c.before.BackupTargets) > 0:
			d.Summary = "the stored copies; it is loaded from a backup target, if the last backup has it"
		default:
			d.Recovery, d.Summary = outageplan.Lost, "the stored copies; it must be pushed again, unless another node runs it"
		}
		c.report.Data = append(c.report.Data, d)
	}
}

func automatic(r outageplan.Recovery) bool {
	return r != outageplan.ByStandby && r != outageplan.ByBackup && r != outageplan.Lost
}
