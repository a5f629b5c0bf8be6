package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/guard"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// measurer reports the resource usage of running tasks.
type measurer interface {
	Stats(context.Context, []swarm.TaskID) ([]swarm.Usage, error)
}

// lookTimeout bounds how long a node is asked whether a volume holds data. One
// that does not answer may hold some.
const lookTimeout = 3 * time.Second

// guardData requires approval for each stack in which a service would lose sight of its data.
func (r *renderer) guardData(ctx context.Context, p *proposal) (err error) {
	future := sync.OnceValue(func() (future futureWriters) {
		future, err = r.writersAfter(ctx, p)
		return future
	})
	for _, c := range p.candidates {
		if !c.proceeds() || c.preview || c.approved || c.approvedBeforeBuild() || c.stored && !c.changes {
			continue
		}
		// A volume that is empty now may be in use by the time that a postponed change is deployed.
		postponed := c.head.Unbuilt || c.record.Frozen() || p.deploy.Restrict(c.found.Name)
		next, err := r.asMounted(p.view, c)
		if err != nil {
			return err
		}
		reasons := policy.HiddenData(c.withoutTakenDown(c.running(p.view)), next, policy.Storage{
			Where:     func(id swarm.VolumeID) string { return r.holdsData(p.view, id, postponed) },
			Continued: func(mount swarm.Mount) bool { return c.continues(mount, future) },
			WorkTree:  cmp.Or(c.record.Applied, &swarm.Applied{}).Dir,
			Names:     p.view.VolumeNames(),
			Deployed:  c.healthy != nil,
		})
		if slices.ContainsFunc(reasons, func(reason string) bool { return !strings.Contains(c.confirmed, reason) }) {
			c.ask(strings.Join(reasons, "; "), "revert the change to keep using the data")
		}
		if reason, node := p.strandedDirectory(c, future); !strings.Contains(c.confirmed, reason) {
			c.ask(reason, "add the constraint node.hostname == "+node)
		}
		if reason := c.displacedData(p.view, future); !strings.Contains(c.confirmed, reason) {
			c.ask(reason, "revert the change to keep using the data")
		}
		p.guardDroppedTransfers(c)
		if reason := c.forgottenDirectory(p.view); !strings.Contains(c.confirmed, reason) {
			c.ask(reason, "")
		}
		if !c.stored && c.record.Accepted.Content == "" {
			r.askIfRenamed(p.view, c)
			if err := r.askIfLocalRenamed(ctx, p.view, c); err != nil {
				return err
			}
		}
	}
	return err
}

// strandedDirectory explains why a service that takes over a host directory from another stack may not find
// its data, and names the node that has it. Within a stack, the scheduler follows the former service.
func (p *proposal) strandedDirectory(c *candidate, future func() futureWriters) (reason, node string) {
	for _, w := range guard.NewWriters(c.healthy, c.stack) {
		for _, mount := range w.Service.DataDirectories() {
			same := func(m swarm.Mount) bool { return m.Source == mount.Source }
			for _, former := range future().leaving {
				if former.Stack == w.Stack || len(w.Shared(former.Writer)) == 0 {
					continue
				}
				tasks := p.view.Tasks(former.Stack)
				at := slices.IndexFunc(tasks, func(t swarm.Task) bool { return t.Service == former.ID() && !t.Status.Healthy.IsZero() })
				if at < 0 || !slices.ContainsFunc(former.Service.DataDirectories(), same) {
					continue
				}
				if slices.ContainsFunc(p.view.Nodes(), func(n swarm.Node) bool { return n.ID != tasks[at].Node && w.Service.Fits(&n) }) {
					node = hostname(p.view, tasks[at].Node)
					return fmt.Sprintf("%s may start on another node than %s, which has the data of %s in the host directory %s", w.Service.Name, node, former.ID(), mount.Source), node
				}
			}
		}
	}
	return "", ""
}

// displacedData explains why it is unclear which service continues a removed one: a service with another
// name takes over its volume in another stack, while a new service in its own stack starts without it.
func (c *candidate) displacedData(view *store.View, future func() futureWriters) string {
	if !c.proceeds() {
		return ""
	}
	for _, former := range guard.AbandonedWriters(c.before, c.stack) {
		if _, stays := c.stack.Service(former.Service.Name); stays {
			continue
		}
		at := slices.IndexFunc(c.stack.Services, func(s swarm.Service) bool {
			_, existed := c.before.Service(s.Name)
			return !existed && slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return former.MayKeepDataAt(m.Target) })
		})
		if at < 0 {
			continue
		}
		for _, heir := range future().arriving {
			if shared := heir.Shared(former.Writer); len(shared) > 0 && heir.Service.Name != former.Service.Name {
				return fmt.Sprintf("%s would start without the data of %s in %s, which %s takes over", c.stack.Services[at].Name,
					former.Service.Name, view.VolumeName(swarm.VolumeID(shared[0].WrittenData(heir.Stack))).Shown(), heir.ID())
			}
		}
	}
	return ""
}

// forgottenDirectory explains why a database that a rollback or retry brings back may not find its host
// directory. Only its tasks tell on which node that is, and they went with the service.
func (c *candidate) forgottenDirectory(view *store.View) string {
	if !c.switches {
		return ""
	}
	for _, w := range guard.NewWriters(c.before, c.stack) {
		dirs := w.Service.DataDirectories()
		if len(dirs) == 0 || len(w.Service.DataPaths()) == 0 || guard.Writes(c.before, dirs[0].WrittenData(w.Stack)) {
			continue
		}
		known := slices.ContainsFunc(view.Tasks(w.Stack), func(t swarm.Task) bool { return t.Service == w.ID() && t.Node != "" })
		if fitting := slices.DeleteFunc(view.Nodes(), func(n swarm.Node) bool { return !w.Service.Fits(&n) }); !known && len(fitting) > 1 {
			return fmt.Sprintf("%s may start on a node that does not have its data in the host directory %s", w.Service.Name, dirs[0].Source)
		}
	}
	return ""
}

// running returns the services whose data is in use. A paused rollout has some of two revisions.
func (c *candidate) running(view *store.View) *swarm.Stack {
	if c.record.Rollout.Phase != swarm.PhasePaused || c.before == c.accepted {
		return c.before
	}
	mixed, tasks := *c.before, view.Tasks(c.record.Name)
	mixed.Services = slices.Clone(mixed.Services)
	for _, service := range c.accepted.Services {
		if slices.ContainsFunc(tasks, func(t swarm.Task) bool {
			return t.Service.Name() == service.Name && t.Spec == service.Spec && !t.Status.Healthy.IsZero()
		}) {
			mixed.Services = append(slices.DeleteFunc(mixed.Services, func(s swarm.Service) bool { return s.Name == service.Name }), service)
		}
	}
	return &mixed
}

// continues reports whether removing a service from a candidate leaves no service looking for the data of
// one of its mounts. That is so if an arriving writer of another stack takes it over. It is also so in
// a rollback that adds no service in its place: the newest commit still has the service.
func (c *candidate) continues(mount swarm.Mount, future func() futureWriters) bool {
	data := mount.WrittenData(c.found.Name)
	mounts := func(w guard.Writer, same func(swarm.Mount) bool) bool {
		return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return m.Target == mount.Target && same(m) })
	}
	if c.switches && c.head.Revision != c.record.Head.Revision {
		return !slices.ContainsFunc(guard.NewWriters(c.before, c.stack), func(w guard.Writer) bool { return mounts(w, func(swarm.Mount) bool { return true }) })
	}
	return slices.ContainsFunc(future().arriving, func(w guard.Writer) bool {
		return w.Stack != c.found.Name && mounts(w, func(m swarm.Mount) bool { return m.WrittenData(w.Stack) == data && m.Subpath == mount.Subpath })
	})
}

// holdsData names the node where a volume lies that holds data, or "". With evenEmpty, any volume counts.
func (r *renderer) holdsData(view *store.View, id swarm.VolumeID, evenEmpty bool) string {
	kept, _ := placement.VolumesNamed(view, id)
	for _, volume := range kept {
		if !evenEmpty && r.isEmpty(view, volume) {
			continue
		}
		return hostname(view, volume.Node)
	}
	return ""
}

// isEmpty asks the node of a volume whether it holds nothing. Only a running
// task that mounts it can tell.
func (r *renderer) isEmpty(view *store.View, volume swarm.KeptVolume) bool {
	user := r.userOf(view, volume)
	if user == "" || r.agents.usage == nil {
		return false
	}
	ctx, stop := context.WithTimeout(context.Background(), lookTimeout)
	defer stop()
	usage, err := r.agents.usage.Stats(ctx, []swarm.TaskID{user})
	if err != nil {
		return false
	}
	for _, u := range usage {
		for _, id := range u.Empty {
			if id == volume.ID {
				return true
			}
		}
	}
	return false
}
