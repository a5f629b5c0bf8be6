package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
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
		return r.askForRemovals(ctx, p, p.removed, "")
	}
	if p.consent.by == byAdmission {
		return r.askForRemovals(ctx, p, p.released, "")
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
	if err := r.addRecentRemovals(ctx, p, &d); err != nil {
		return err
	}

	added, err := r.countAddedSinceAsking(ctx, p)
	if err != nil {
		return err
	}
	whole := d
	whole.Existing -= added
	verdict := policy.JudgeDeletions(whole)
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
	return r.askForRemovals(ctx, p, p.removed, verdict.Why)
}

// addRecentRemovals adds to d what earlier commits removed within the last day. A service counts once, and
// not at all if it is back, as after the rollback of a commit that renamed it.
func (r *renderer) addRecentRemovals(ctx context.Context, p *proposal, d *policy.Deletions) error {
	if len(d.Services)+len(d.Stacks) == 0 { // nothing to judge, so no stack needs to be loaded
		return nil
	}
	seen := slices.Clone(d.Services)
	for _, removal := range recent(p.source.Status.Removed, r.now()) {
		if id := removal.Service; id != "" {
			back, err := r.isBack(ctx, p, id)
			if err != nil {
				return err
			}
			if back || slices.Contains(seen, id) {
				continue
			}
			seen = append(seen, id)
		}
		d.RecentStacks += removal.Stacks
		d.RecentServices += removal.Services
	}
	return nil
}

// isBack reports whether a service that an earlier commit removed exists after a proposal.
func (r *renderer) isBack(ctx context.Context, p *proposal, id swarm.ServiceID) (bool, error) {
	record, _ := p.view.Stack(id.Stack())
	next := revisions.Base(record)
	if record.Held() || record.AwaitsBuild() || record.Removing { // the removal may be yet to come
		next = record.Head
	}
	stack, err := r.content(ctx, next.Content)
	for _, c := range p.candidates {
		if c.found.Name == id.Stack() && c.proceeds() && !c.onlyInPlan() {
			stack = c.stack
		}
	}
	if err != nil || stack == nil {
		return false, err
	}
	_, found := stack.Service(id.Name())
	return found, nil
}

// deployed returns the services that the removal of a stack ends. After a rollback, those are not the accepted ones.
func (r *renderer) deployed(ctx context.Context, view *store.View, record swarm.StackRecord) (*swarm.Stack, error) {
	base, errBase := r.content(ctx, revisions.Base(record).Content)
	accepted, errAccepted := r.content(ctx, record.Accepted.Content)
	if err := errors.Join(errBase, errAccepted); err != nil {
		return nil, err
	}
	return runningServices(view, record, base, accepted), nil
}

// askForRemovals makes the deployed stacks that a proposal removes wait for approval.
func (r *renderer) askForRemovals(ctx context.Context, p *proposal, removed []swarm.StackRecord, why string) error {
	p.asked = make(map[swarm.StackName]*swarm.Problem)
	for _, record := range removed {
		stack, err := r.deployed(ctx, p.view, record)
		if err != nil {
			return err
		}
		dropped, err := r.droppedWith(ctx, p, record)
		if err != nil {
			return err
		}
		if stack == nil && len(dropped) == 0 {
			continue
		}
		stack = cmp.Or(stack, &swarm.Stack{})
		risks := []swarm.Risk{{Code: swarm.RiskRemovedStack, Text: "this change removes stack " + string(record.Name)}}
		for _, id := range dropped {
			text := "no service would use the data in " + p.view.VolumeName(id).Shown()
			risks = append(risks, swarm.Risk{Code: swarm.RiskDroppedTakeover, Data: string(id), Text: text})
		}
		abandoned, err := r.abandonedData(ctx, p, stack)
		if err != nil {
			return err
		}
		for _, data := range abandoned {
			risks = append(risks, swarm.Risk{Code: swarm.RiskAbandonedData, Data: data, Text: "no service would use the data in " + data})
		}
		if p.view.Keyspace(record.Name).KeyCount() > 0 && !ownsVolumes(p.view, record.Name, stack) { // else they go with the volumes
			risks = append(risks, swarm.Risk{Code: swarm.RiskDeletedKeys, Text: "its keys in the key-value store would be deleted after 7 days"})
		}
		problem := withRisks(nil, record.Name, "", risks...)
		problem.Text = why + "; "
		inheritTakeovers(problem, record)
		p.asked[record.Name] = problem
	}
	return nil
}

// collectRemoved adds to d the stacks that the commit removes, except those that were never
// accepted and leave no data behind.
func (r *renderer) collectRemoved(ctx context.Context, view *store.View, p *proposal, d *policy.Deletions) error {
	for _, record := range p.removed {
		stack, err := r.deployed(ctx, p.view, record)
		if err != nil {
			return err
		}
		dropped, err := r.droppedWith(ctx, p, record)
		if err != nil {
			return err
		}
		if stack == nil && len(dropped) == 0 {
			continue
		}
		stack = cmp.Or(stack, &swarm.Stack{})
		for _, id := range dropped {
			d.Data = append(d.Data, view.VolumeName(id).Shown())
		}
		d.Stacks = append(d.Stacks, record.Name)
		d.Services = append(d.Services, servicesOf(record.Name, stack.WithoutPreStart().Services)...)
		if ownsVolumes(view, record.Name, stack) {
			d.Owning = append(d.Owning, record.Name)
		}
		abandoned, err := r.abandonedData(ctx, p, stack)
		if err != nil {
			return err
		}
		d.Data = append(d.Data, abandoned...)
		if view.Keyspace(record.Name).KeyCount() > 0 {
			d.WithKeys = append(d.WithKeys, record.Name)
		}
	}
	return nil
}

// remainingOwners returns the newest definitions of the stacks that may own volumes of a removed one afterwards.
// It must not matter whether they are candidates: those of a commit, its plan and its approval differ.
func (r *renderer) remainingOwners(ctx context.Context, p *proposal, removed *swarm.Stack) (owners []*swarm.Stack, _ error) {
	skipped := make(map[swarm.StackName]bool)
	for _, record := range p.removed {
		skipped[record.Name] = true
	}
	refused := make(map[swarm.StackName]bool)
	for _, c := range p.candidates {
		if refused[c.found.Name] = c.stack == nil; c.stack != nil && !c.onlyInPlan() {
			owners, skipped[c.found.Name] = append(owners, c.stack), true
		}
	}
	for record := range p.view.EachStack() {
		owns := func(v swarm.Volume) bool {
			return p.view.VolumeOwner(ownership.Declared(removed.Name, v)) == record.Name
		}
		remains := !skipped[record.Name] && !p.renamed[record.Name] && !isLeaving(*record)
		if !remains || record.Transfer == nil && !slices.ContainsFunc(removed.Volumes, owns) {
			continue
		}
		newest := record.Head.Content
		if newest == "" || refused[record.Name] {
			newest = revisions.Base(*record).Content
		}
		stack, err := r.content(ctx, newest)
		if err != nil {
			return nil, err
		}
		owners = append(owners, stack)
	}
	return owners, nil
}

// abandonedData returns a removed stack's own volumes that its services mount, its databases' other
// storage, and the external volumes that only it uses. It leaves out the volumes that another stack takes over, or has taken back.
func (r *renderer) abandonedData(ctx context.Context, p *proposal, stack *swarm.Stack) (names []string, _ error) {
	owners, err := r.remainingOwners(ctx, p, stack)
	if err != nil {
		return nil, err
	}
	takenOver := func(id swarm.VolumeID, target string) bool {
		continues := func(w singlewriter.Writer) bool {
			return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool {
				return m.Target == target && m.WrittenData(w.Stack) == string(id)
			})
		}
		return slices.ContainsFunc(owners, func(owner *swarm.Stack) bool {
			return ownership.Owns(owner, id) && (ownership.Owns(stack, id) || slices.ContainsFunc(singlewriter.WritersOf(owner), continues))
		})
	}
	lastUser := func(id swarm.VolumeID) bool { // of an external volume with data
		isOthers := func(ref ownership.Reference) bool { return ref.Stack != stack.Name }
		mounts := func(owner *swarm.Stack) bool { return singlewriter.Writes(owner, string(id)) }
		shared := slices.ContainsFunc(owners, mounts) || slices.ContainsFunc(r.state.References(ctx, p.view).To(id), isOthers)
		return !shared && r.holdsData(p.view, id, false) != ""
	}
	for _, service := range stack.Services {
		for _, mount := range service.Task.Mounts {
			switch id := swarm.NewVolumeID(stack.Name, mount.Source); {
			case mount.Kind == swarm.MountBind:
				if slices.Contains(service.DataPaths(), mount.Target) || p.view.HostDirectoriesOf(stack.Name).Written(mount, stack.Name) {
					names = append(names, mount.Source)
				}
			case mount.Kind != swarm.MountVolume || mount.Source == "" || takenOver(id, mount.Target):
			case mount.Implicit != 0 && placement.UnexaminedOn(p.view.Tasks(stack.Name), service.Name) == "":
				for _, v := range writtenVolumes(p.view, stack.Name, mount) {
					names = append(names, p.view.VolumeName(v.ID).Shown())
				}
			case p.view.VolumeOwner(id) == stack.Name || slices.Contains(service.DataPaths(), mount.Target), !mount.ReadOnly && lastUser(id):
				names = append(names, p.view.VolumeName(id).Shown())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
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
	return slices.ContainsFunc(service.Task.Mounts, swarm.Mount.Named) // the data guard asks about implicit ones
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
		stack, err := r.deployed(ctx, p.view, record)
		if err != nil {
			return 0, err
		}
		n += serviceCount(stack)
	}
	return n, nil
}

// countAddedSinceAsking counts the services that the source has gained while a proposal's removals have waited for
// approval. Every commit and retry judges them again, and must not release them because their share has shrunk.
func (r *renderer) countAddedSinceAsking(ctx context.Context, p *proposal) (n int, _ error) {
	var asked []time.Time
	for _, record := range p.removed {
		if pendingPlan(record) != "" && record.Head.Content == "" {
			asked = append(asked, record.Problem.Since)
		}
	}
	if len(asked) == 0 {
		return 0, nil
	}
	since := slices.MinFunc(asked, time.Time.Compare)
	for _, record := range p.view.Stacks() {
		unchanged := record.Rollout.To.Content == record.Accepted.Content && record.Rollout.Began.Before(since)
		if record.Source != p.source.ID || record.Removing || unchanged {
			continue
		}
		now, errNow := r.deployed(ctx, p.view, record)
		then, errThen := r.content(ctx, healthyBefore(record, since).Content)
		if err := errors.Join(errNow, errThen); err != nil {
			return 0, err
		}
		n += max(serviceCount(now)-serviceCount(then), 0)
	}
	return n, nil
}

// healthyBefore returns the revision of the last successful rollout that began before a time, if history still has it.
func healthyBefore(record swarm.StackRecord, at time.Time) swarm.Rendered {
	for _, ended := range record.History {
		if ended.Phase == swarm.PhaseHealthy && ended.Began.Before(at) {
			return ended.To
		}
	}
	return swarm.Rendered{}
}

func serviceCount(stack *swarm.Stack) int {
	if stack == nil {
		return 0
	}
	return len(stack.WithoutPreStart().Services)
}
