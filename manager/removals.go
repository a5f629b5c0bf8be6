package manager

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// guardRemovals evaluates the deletion policy for the stacks and services that the commit removes,
// and holds back the stacks that need approval.
func (r *renderer) guardRemovals(ctx context.Context, p *proposal) error {
	view, source := p.view, p.source
	if p.consent.by == byPendingPlan { // the stacks may have gained data while they waited
		return r.askForRemovals(ctx, p, "")
	}
	if source.ID == "" {
		return nil
	}
	p.moved = source.Status.Scope != "" && source.Status.Scope != scope(source, p.revision)
	d := policy.Deletions{Source: source, Moved: p.moved, Left: p.kept, Unread: p.unread}
	if err := r.collectRemoved(ctx, view, p, &d); err != nil {
		return err
	}
	var shrunk []swarm.ServiceID
	for _, candidate := range p.candidates {
		if removed := candidate.removedServices(); len(removed) > 0 && candidate.proceeds() {
			shrunk = append(shrunk, removed...)
			d.Keeping = d.Keeping || slices.ContainsFunc(removed, candidate.hadVolumes)
		}
	}
	d.Services = append(d.Services, shrunk...)
	if len(d.Services) > 0 { // counting loads every stack, which most commits do not need
		existing, err := r.countServices(ctx, p)
		if err != nil {
			return err
		}
		d.Existing = existing
	}
	for _, removal := range recent(source.Status.Removed, r.now()) {
		d.RecentStacks += removal.Stacks
		d.RecentServices += removal.Services
	}

	verdict := policy.JudgeDeletions(d)
	if verdict.Answer != swarm.Ask {
		p.removals = swarm.Removal{At: r.now(), Stacks: len(d.Stacks), Services: len(d.Services)}
		return nil
	}
	staying := policy.JudgeDeletions(d.OfStaying(shrunk))
	if staying.Answer != swarm.Ask { // the service removals need no approval on their own
		p.removals = swarm.Removal{At: r.now(), Services: len(shrunk)}
	}
	for _, c := range p.candidates {
		var risks []swarm.Risk
		if !source.Approved {
			risks = append(risks, swarm.Risk{Code: swarm.RiskFirstDeployment, Text: staying.Why})
		}
		for _, id := range c.removedServices() {
			risks = append(risks, swarm.Risk{Code: swarm.RiskRemovedService, Service: id.Name(), Text: staying.Why})
		}
		if staying.Answer == swarm.Ask && (c.problem == nil || c.asks()) {
			c.ask("", risks...)
		}
	}
	return r.askForRemovals(ctx, p, verdict.Why)
}

// askForRemovals makes the deployed stacks that a proposal removes wait for approval.
func (r *renderer) askForRemovals(ctx context.Context, p *proposal, why string) error {
	p.asked = make(map[swarm.StackName]*swarm.Problem)
	for _, record := range p.removed {
		stack, err := r.content(ctx, record.Accepted.Content)
		if err != nil {
			return err
		}
		if stack == nil {
			continue
		}
		risks := []swarm.Risk{{Code: swarm.RiskRemovedStack, Text: "this change removes stack " + string(record.Name)}}
		for _, data := range p.abandonedData(stack) {
			risks = append(risks, swarm.Risk{Code: swarm.RiskAbandonedData, Data: data, Text: "no service would use the data in " + data})
		}
		if p.view.Keyspace(record.Name).KeyCount() > 0 && !ownsVolumes(p.view, record.Name, stack) { // else they go with the volumes
			risks = append(risks, swarm.Risk{Code: swarm.RiskDeletedKeys, Text: "its keys in the key-value store would be deleted after 7 days"})
		}
		problem := withRisks(nil, record.Name, "", risks...)
		problem.Text, problem.Promised = why+"; ", promisedTo(record)
		p.asked[record.Name] = problem
	}
	return nil
}

// collectRemoved adds to d the stacks that the commit removes, except those that were never
// accepted.
func (r *renderer) collectRemoved(ctx context.Context, view *store.View, p *proposal, d *policy.Deletions) error {
	for _, record := range p.removed {
		stack, err := r.content(ctx, record.Accepted.Content)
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
		d.Data = append(d.Data, p.abandonedData(stack)...)
		if view.Keyspace(record.Name).KeyCount() > 0 {
			d.WithKeys = append(d.WithKeys, record.Name)
		}
	}
	return nil
}

// abandonedData returns a removed stack's own volumes that its services mount, and its databases' other
// storage. It leaves out the volumes that another stack of the proposal takes over.
func (p *proposal) abandonedData(stack *swarm.Stack) (names []string) {
	record, _ := p.view.Stack(stack.Name)
	takenOver := func(id swarm.VolumeID) bool {
		return slices.ContainsFunc(p.candidates, func(c *candidate) bool { return c.proceeds() && ownership.Owns(c.stack, id) }) ||
			slices.ContainsFunc(p.view.Stacks(), func(r swarm.StackRecord) bool {
				untouched := !p.renamed[r.Name] && !slices.ContainsFunc(p.candidates, func(c *candidate) bool { return c.found.Name == r.Name })
				return untouched && r.Transfer != nil && r.Name != stack.Name && slices.ContainsFunc(r.Transfer.Volumes, func(v swarm.VolumeName) bool { return v.ID == id })
			})
	}
	for _, service := range stack.Services {
		for _, mount := range service.Task.Mounts {
			switch id := swarm.NewVolumeID(stack.Name, mount.Source); {
			case mount.Kind == swarm.MountBind && slices.Contains(service.DataPaths(), mount.Target):
				names = append(names, mount.Source)
			case mount.Kind != swarm.MountVolume || mount.Source == "" || takenOver(id):
			case joint.Vacates(record) && p.view.VolumeOwner(id) != stack.Name: // it went back to its giver
			case p.view.VolumeOwner(id) == stack.Name || slices.Contains(service.DataPaths(), mount.Target):
				names = append(names, p.view.VolumeName(id).Shown())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *candidate) removedServices() []swarm.ServiceID {
	if c.before == nil || c.stack == nil || c.approved || c.approvedBeforeBuild() {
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
	return slices.ContainsFunc(view.VolumesOwnedBy(name), func(v swarm.KeptVolume) bool { return v.Orphan.IsZero() && v.Current() })
}

// countServices counts the deployed services of a proposal's source, including those that it adopts.
func (r *renderer) countServices(ctx context.Context, p *proposal) (n int, err error) {
	proposed := make(map[swarm.StackName]bool)
	for _, c := range p.candidates {
		proposed[c.found.Name] = true
	}
	for _, record := range p.view.Stacks() {
		if record.Source != p.source.ID && !proposed[record.Name] || record.Removing {
			continue
		}
		stack, err := r.content(ctx, record.Accepted.Content)
		if err != nil {
			return 0, err
		}
		if stack != nil {
			n += len(stack.WithoutPreStart().Services)
		}
	}
	return n, nil
}
