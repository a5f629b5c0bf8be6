package manager

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// guardRemovals evaluates the deletion policy for the stacks and services that the commit removes,
// and holds back the stacks that need approval.
func (a *accepter) guardRemovals(ctx context.Context, view *store.View, source swarm.Source, c *commit) error {
	c.moved = source.Status.Scope != "" && source.Status.Scope != scope(source, c.revision)
	d := policy.Deletions{Source: source, Moved: c.moved, Left: c.kept, Unread: slices.Sorted(maps.Keys(c.cache.unread))}
	if err := a.collectRemoved(ctx, view, c, &d); err != nil {
		return err
	}
	shrinking, shrunk := make(map[swarm.StackName]bool), []swarm.ServiceID(nil)
	for _, candidate := range c.candidates {
		if removed := candidate.removedServices(); len(removed) > 0 && candidate.problem == nil {
			shrinking[candidate.found.Name] = true
			shrunk = append(shrunk, removed...)
			d.Keeping = d.Keeping || slices.ContainsFunc(removed, candidate.hadVolumes)
		}
	}
	d.Services = append(d.Services, shrunk...)
	if len(d.Services) > 0 { // counting loads every stack, which most commits do not need
		existing, err := a.countServices(ctx, view, source.ID)
		if err != nil {
			return err
		}
		d.Existing = existing
	}
	for _, r := range recent(source.Status.Removed, a.now()) {
		d.RecentStacks += r.Stacks
		d.RecentServices += r.Services
	}

	verdict := policy.JudgeDeletions(d)
	if verdict.Answer != swarm.Ask {
		c.removals = swarm.Removal{At: a.now(), Stacks: len(d.Stacks), Services: len(d.Services)}
		return nil
	}
	plan := "p-" + c.revision.Commit()[:min(8, len(c.revision.Commit()))]
	c.asked = &swarm.Problem{Kind: swarm.ProblemApproval, Text: verdict.Why + "; run " + approveCommand(plan), Plan: plan}
	if policy.JudgeDeletions(d.OfStaying(shrunk)).Answer != swarm.Ask { // the service removals need no approval on their own, so only the stack removals wait for it
		c.removals, shrinking = swarm.Removal{At: a.now(), Services: len(shrunk)}, nil
	}
	for _, candidate := range c.candidates {
		if candidate.problem == nil && (!source.Approved || shrinking[candidate.found.Name]) {
			problem := *c.asked
			candidate.problem = &problem
		}
	}
	return nil
}

// collectRemoved adds to d the stacks that the commit removes, except those that were never
// accepted.
func (a *accepter) collectRemoved(ctx context.Context, view *store.View, c *commit, d *policy.Deletions) error {
	for _, record := range c.removed {
		stack, err := a.content(ctx, record.Accepted.Content)
		if err != nil {
			return err
		}
		if stack == nil {
			continue
		}
		d.Stacks = append(d.Stacks, record.Name)
		d.Services = append(d.Services, servicesOf(record.Name, stack.WithoutPreStart().Services)...)
		if ownsVolumes(view, record.Name, stack) {
			d.Owning = append(d.Owning, record.Name)
		}
		if view.Keyspace(record.Name).KeyCount() > 0 {
			d.WithKeys = append(d.WithKeys, record.Name)
		}
	}
	return nil
}

func (c *candidate) removedServices() []swarm.ServiceID {
	if c.before == nil || c.stack == nil || c.approvedBeforeBuild() {
		return nil
	}
	var removed []swarm.ServiceID
	for _, service := range c.before.WithoutPreStart().Services {
		if _, ok := c.stack.Service(service.Name); !ok {
			removed = append(removed, swarm.NewServiceID(c.found.Name, service.Name))
		}
	}
	return removed
}

// hadVolumes reports whether a removed service mounted a volume managed by the cluster.
func (c *candidate) hadVolumes(id swarm.ServiceID) bool {
	service, _ := c.before.Service(id.Name())
	return len(placement.MountedVolumes(c.found.Name, service)) > 0
}

func servicesOf(stack swarm.StackName, services []swarm.Service) []swarm.ServiceID {
	ids := make([]swarm.ServiceID, 0, len(services))
	for _, service := range services {
		ids = append(ids, swarm.NewServiceID(stack, service.Name))
	}
	return ids
}

func ownsVolumes(view *store.View, name swarm.StackName, stack *swarm.Stack) bool {
	if stack != nil && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return !v.External }) {
		return true
	}
	return slices.ContainsFunc(view.Volumes(), func(v swarm.KeptVolume) bool {
		return strings.HasPrefix(string(v.ID), string(name)+"/") && v.Orphan.IsZero() && v.Dropped.IsZero() && !v.Moved()
	})
}

func (a *accepter) countServices(ctx context.Context, view *store.View, source swarm.SourceID) (n int, err error) {
	for _, record := range view.Stacks() {
		if record.Source != source || record.Removing {
			continue
		}
		stack, err := a.content(ctx, record.Accepted.Content)
		if err != nil {
			return 0, err
		}
		if stack != nil {
			n += len(stack.WithoutPreStart().Services)
		}
	}
	return n, nil
}
