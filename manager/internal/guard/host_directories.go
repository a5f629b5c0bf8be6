package guard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// directoriesInUse reports whether a service has been healthy on its host directory. A database keeps
// serving when another service makes its stack's first deployment fail. A directory that the stack was to take over
// counts too, because its former writer no longer looks after it.
func (k Cluster) directoriesInUse(c Change) bool {
	return slices.ContainsFunc(k.HostDirectories(), func(claim hostdir.Claim) bool {
		uses := func(service swarm.Service) bool {
			return len(hostdir.Claims{claim}.To(hostdir.Data(&service)...)) > 0
		}
		if stack := claim.Service.Stack(); stack != c.Stack && stack != c.Former {
			isUsed := c.Running != nil && slices.ContainsFunc(c.Running.Services, uses)
			return claim.Served && claim.HasData() && isUsed && !hostdir.Writes(k.Future().newest[stack], claim)
		}
		service, _ := c.Running.Service(claim.Service.Name())
		return claim.Served && uses(service)
	})
}

// unreachableDirectories finds the services that return to a host directory or take one over, and cannot
// run on the node that has its data. The others are placed there.
func (k Cluster) unreachableDirectories(c Change) (found []Question) {
	writes := func(claim hostdir.Claim) bool { return hostdir.Writes(k.Future().newest[claim.Service.Stack()], claim) }
	for _, w := range singlewriter.NewWriters(c.Healthy, c.Next) {
		for _, mount := range hostdir.Data(w.Service) {
			if !slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return m.Target == mount.Target }) {
				continue
			}
			claim, _ := k.HostDirectories().To(mount).Home(w.ID(), 1, w.Service, writes)
			node := k.node(claim.Node)
			name := cmp.Or(node.Description.Hostname, string(node.ID))
			var alternative string
			switch {
			case node.ID == "" || !claim.HasData():
				continue
			case node.AwaitsVolumeReport(): // it was lost with the site, and the directory is restored only once its stack exists
				continue
			case !w.Service.Fits(&node):
				alternative = "change the constraints so that they include " + name
			case node.Availability == swarm.NodeDrained:
				alternative = fmt.Sprintf("run `gitswarm node activate %s` first", name)
			default:
				continue
			}
			found = append(found, Question{c.risk(swarm.RiskOtherNode, w.Service.Name, mount.Source,
				"%s cannot run on %s, which has the data of %s in the host directory %s, and would wait until the files are copied or abandoned",
				w.Service.Name, name, claim.Service, mount.Source), alternative})
		}
	}
	return found
}

// reachesDirectory reports whether a writer may be placed on the node where another one has a mount's
// directory. Before the other has started, that is certain only if they have one node between them.
func (k Cluster) reachesDirectory(w, other singlewriter.Writer, mount swarm.Mount) bool {
	claim, found := k.HostDirectories().To(mount).Of(other.ID(), 1).Newest()
	return len(k.fitting(w, other)) == 1 || found && w.Service.Fits(new(k.node(claim.Node)))
}
