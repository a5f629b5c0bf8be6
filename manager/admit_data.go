package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/guard"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// measurer reports the resource usage of running tasks.
type measurer interface {
	Stats(context.Context, []swarm.TaskID) ([]swarm.Usage, error)
}

// lookTimeout bounds how long a node is asked whether a volume holds data. One
// that does not respond may hold some.
const lookTimeout = 3 * time.Second

// guardedCluster returns the cluster as the guard sees it. A later failure to read it is added to failed.
func (r *renderer) guardedCluster(ctx context.Context, p *proposal, failed *error) guard.Cluster {
	cluster := guard.Cluster{State: p.view, Future: sync.OnceValue(func() guard.Future {
		future, err := r.writersAfter(ctx, p)
		*failed = errors.Join(*failed, err)
		return future
	})}
	cluster.Detached = sync.OnceValue(func() []singlewriter.Writer {
		writers, err := r.detachedWriters(ctx, p)
		*failed = errors.Join(*failed, err)
		return writers
	})
	for _, record := range slices.Concat(p.removed, p.strays) {
		cluster.Removed = append(cluster.Removed, record.Name)
	}
	for _, c := range p.candidates {
		if c.touch != touchNo && !c.stored {
			cluster.Changed = append(cluster.Changed, c.found.Name)
		}
	}
	for _, kept := range p.keptStacks {
		cluster.Removed = append(cluster.Removed, kept.record.Name)
	}
	return cluster
}

// detachedWriters returns guard.Cluster.Detached.
func (r *renderer) detachedWriters(ctx context.Context, p *proposal) (writers []singlewriter.Writer, _ error) {
	if _, fromSource := p.view.Source(p.source.ID); !fromSource {
		return nil, nil
	}
	for record := range p.view.EachStack() {
		_, watched := p.view.Source(record.Source)
		adopts := func(c *candidate) bool { return c.found.Name == record.Name || c.former == record.Name }
		fromGit := record.Source != "" && record.Preview == nil && !record.Applied.Local()
		if detached := fromGit && !watched; !detached || slices.ContainsFunc(p.candidates, adopts) {
			continue
		}
		stack, err := r.content(ctx, record.Healthy.Content)
		if err != nil {
			return nil, err
		}
		writers = append(writers, singlewriter.WritersOf(stack)...)
	}
	return writers, nil
}

// guardedChange returns a candidate that proceeds as the guard sees it.
func (p *proposal) guardedChange(c *candidate) guard.Change {
	switches, resumed := p.consent.by == bySwitch, p.resumes(c)
	return guard.Change{
		Stack: c.found.Name, Former: c.formerName(), Before: c.before, Healthy: c.healthy, Next: c.stack,
		WorkTree: cmp.Or(c.record.Applied, &swarm.Applied{}).Dir,
		New:      (!c.stored || resumed) && c.record.Accepted.Content == "",
		Resumed:  resumed,
		Switch:   switches, Rollback: switches && c.head.Revision != c.record.Head.Revision,
	}
}

// guardData requires approval for each stack in which a service would lose sight of its data.
func (r *renderer) guardData(ctx context.Context, p *proposal) (failed error) {
	cluster := r.guardedCluster(ctx, p, &failed)
	for _, c := range p.candidates {
		admitted := c.approved || c.approvedBeforeBuild() || c.stored && !c.changes
		if !c.proceeds() || c.preview || admitted && !p.resumes(c) {
			continue
		}
		// A volume that is empty now may be in use by the time that a postponed change is deployed.
		postponed := c.before != nil && (c.head.Unbuilt || c.record.Frozen() || p.deploy.Restrict(c.found.Name))
		cluster.HoldsData = func(id swarm.VolumeID) string {
			return cmp.Or(r.holdsData(p.view, id, postponed), nodeWithImplicitData(p.view, c.before, id))
		}
		mounted, err := r.asMounted(p.view, c)
		if err != nil {
			return err
		}
		change := p.guardedChange(c)
		change.Running, change.Mounted = c.withoutTakenDown(runningServices(p.view, c.record, c.before, c.accepted)), mounted
		change.Running = withDivergedWriters(p.view, c, change.Running)
		change.Running = r.withLeftoverWriters(ctx, p.view, c.record, change.Running)
		if change.Resumed && p.baseFailedSinceAdmission(c.record) {
			change.Running = withoutApprovedRemovals(change.Running, c.accepted, c.stack)
		}
		if !change.Resumed { // only a later commit can drop a takeover
			change.Dropped, change.Refused = p.unclaimed(c), r.refusedGivers(ctx, p, c)
		}
		upgrades := r.askForUpgrades(ctx, p.view, c)
		for _, question := range slices.Backward(cluster.CheckData(change)) {
			if !concernsUpgrade(question.Risk, upgrades) && !p.leavesToOwner(c, question.Risk) {
				c.ask(question.Alternative, question.Risk)
			}
		}
		if change.New {
			failed = errors.Join(failed, r.askIfLocalRenamed(ctx, p.view, c))
		}
	}
	return failed
}

// runningServices returns the services whose data is in use. A paused rollout has some of two revisions.
func runningServices(view *store.View, record swarm.StackRecord, base, accepted *swarm.Stack) *swarm.Stack {
	if record.Rollout.Phase != swarm.PhasePaused || base == accepted {
		return base
	}
	mixed, tasks := *base, view.Tasks(record.Name)
	mixed.Services = slices.Clone(mixed.Services)
	for _, service := range accepted.Services {
		if slices.ContainsFunc(tasks, func(t swarm.Task) bool {
			return t.Service.Name() == service.Name && t.Spec == service.Spec && !t.Status.Healthy.IsZero()
		}) {
			mixed.Services = append(slices.DeleteFunc(mixed.Services, func(s swarm.Service) bool { return s.Name == service.Name }), service)
		}
	}
	return &mixed
}

// withDivergedWriters adds the writers that a failed rollback has left on the data of the failed revision.
// Their healthy definitions stay listed, because both sets of data have writes that the other lacks.
func withDivergedWriters(view *store.View, c *candidate, running *swarm.Stack) *swarm.Stack {
	if running == nil || c.record.Rollout.Phase != swarm.PhaseFailed {
		return running
	}
	all, tasks := *running, view.Tasks(c.record.Name)
	for _, w := range singlewriter.WritersOf(c.accepted) {
		healthy, existed := c.healthy.Service(w.Service.Name)
		if existed && len(singlewriter.Diverged(c.record.Rollout, &healthy, w.Service, tasks)) > 0 {
			all.Services = append(slices.Clip(all.Services), *w.Service)
		}
	}
	return &all
}

// withLeftoverWriters adds the writers that a stack still runs from earlier attempts, if it has never been
// healthy. A failed rollout removes no service, and such a stack has no revision that records them.
func (r *renderer) withLeftoverWriters(
	ctx context.Context, view *store.View, record swarm.StackRecord, running *swarm.Stack,
) *swarm.Stack {
	if running == nil || record.Healthy.Content != "" || record.Rollout.Phase != swarm.PhaseFailed {
		return running
	}
	all, replicas := *running, replicasByService(view, record.Name)
	for _, ended := range record.History {
		earlier, _ := r.content(ctx, ended.To.Content) // a lost revision must not block a new commit
		for _, w := range singlewriter.WritersOf(earlier) {
			serves := func(t *swarm.Task) bool { return t.Spec == w.Service.Spec && t.Status.State == swarm.TaskHealthy }
			if _, listed := all.Service(w.Service.Name); !listed && slices.ContainsFunc(replicas[w.Service.Name], serves) {
				all.Services = append(slices.Clip(all.Services), *w.Service)
			}
		}
	}
	return &all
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
