package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Retry forgets the quarantine of a stack's newest commit and tries it again, at once.
func (m *Manager) Retry(ctx context.Context, name swarm.StackName, by string) error {
	record, err := m.record(name)
	if err != nil {
		return fmt.Errorf("retry %s: %w", name, err)
	}
	if record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting {
		return m.watches.Retry(ctx, record.Source)
	}
	if record.AwaitsBuild() {
		return m.operate(ctx, by, store.Operate{Stack: name, Retry: true})
	}
	if record.Head.Content == "" {
		return fmt.Errorf("retry %s: latest commit %s has no valid stack: %s", name, record.Head.Revision.Short(), problemText(record))
	}
	if err := m.rotation().RenewWaiting(ctx, name, ""); err != nil {
		return fmt.Errorf("retry %s: %w", name, err)
	}
	record, _ = m.store.View().Stack(name)
	_, err = m.switchRevision(ctx, record, control.Switch{Retry: true}, "", by)
	return err
}

// switchRevision carries out a rollback or retry, and returns the revision that it leads to. The plan is
// the ID that the user has approved, if any.
func (m *Manager) switchRevision(ctx context.Context, record swarm.StackRecord, request control.Switch, plan, by string) (swarm.Revision, error) {
	name, approval := record.Name, consent{by: bySwitch, plan: plan, subject: request.Member(record)}
	if !request.Retry {
		target, err := m.renewedTarget(ctx, record, request)
		if err != nil {
			return "", fmt.Errorf("roll back %s: %w", name, err)
		}
		// Undoing a rollback returns to the newest commit, which is a retry.
		if target.Content != record.Head.Content || target.Variables != record.Head.Variables || revisions.Failure(record) == nil {
			return target.Revision, m.rollBackTo(ctx, record, target, approval, by)
		}
	}
	m.allocating.Lock() // else a step between the two would find that it has to wait
	defer m.allocating.Unlock()
	if err := m.admitAs(ctx, store.Command{By: by, Operate: &store.Operate{Stack: name, Retry: true}}, approval); err != nil {
		return "", err
	}
	return record.Head.Revision, m.skipBackoff(ctx, name)
}

// rollBackTo admits a rollback. If that restores stored variables, the newest commit is rendered with them.
func (m *Manager) rollBackTo(ctx context.Context, record swarm.StackRecord, target swarm.Rendered, approval consent, by string) error {
	if err := m.admitAs(ctx, store.Command{By: by, Operate: &store.Operate{Stack: record.Name, Rollback: &target, PastBlocked: true}}, approval); err != nil {
		return err
	}
	if now, _ := m.store.View().Stack(record.Name); now.VariablesPending && !record.VariablesPending {
		_ = m.watches.Retry(ctx, record.Source) // otherwise the next poll does it
	}
	return nil
}

// skipBackoff ends the wait of a rollout that the environment made fail.
func (m *Manager) skipBackoff(ctx context.Context, name swarm.StackName) error {
	for {
		stackView, _, err := m.viewStack(ctx, m.store.View(), name)
		if err != nil {
			return fmt.Errorf("retry %s: %w", name, err)
		}
		decision := reconciler.Retry(stackView, m.store.Now())
		if decision.Empty() {
			return nil
		}
		err = m.propose(ctx, store.Command{At: m.store.Now(), Decide: &store.Decide{Decision: decision}})
		if !errors.Is(err, store.ErrStale) { // else a commit, or another person, was faster: look again
			return err
		}
	}
}

func problemText(record swarm.StackRecord) string {
	if record.Problem == nil {
		return "the stack was removed"
	}
	return record.Problem.Text
}

// Rollback accepts an earlier revision again and quarantines the newer
// content. The empty revision means the last healthy one before the one that
// is accepted now.
func (m *Manager) Rollback(ctx context.Context, name swarm.StackName, to swarm.Revision, by string) (swarm.Revision, error) {
	record, err := m.record(name)
	if err != nil {
		return "", fmt.Errorf("roll back %s: %w", name, err)
	}
	return m.switchRevision(ctx, record, control.Switch{To: to}, "", by)
}

// RollbackToRollout is like Rollback, but selects a retained rollout. One revision may have had several,
// with different variables or images.
func (m *Manager) RollbackToRollout(ctx context.Context, name swarm.StackName, rollout uint64, by string) (swarm.Revision, error) {
	record, err := m.record(name)
	if err != nil {
		return "", fmt.Errorf("roll back %s: %w", name, err)
	}
	return m.switchRevision(ctx, record, control.Switch{Rollout: rollout}, "", by)
}

// renewedTarget is what to roll back to, with the secrets of now. A revision that differs
// by its former secrets alone from the accepted one is none, unless it still serves: then
// the new secret is what is rolled back.
func (r *renderer) renewedTarget(ctx context.Context, record swarm.StackRecord, request control.Switch) (swarm.Rendered, error) {
	for {
		target, err := rollbackTarget(record, request.To)
		if request.Rollout != 0 {
			target, err = rolloutTarget(record, request.Rollout)
		}
		if err != nil {
			return target, err
		}
		renewed, err := r.rotation().Renewed(ctx, record, target)
		switch {
		case err != nil || renewed.Content != record.Accepted.Content:
			return renewed, err
		case target.Content == record.Healthy.Content:
			return target, nil
		}
		record.History = slices.DeleteFunc(slices.Clone(record.History), func(e swarm.Ended) bool { return e.To.Content == target.Content })
	}
}

func rolloutTarget(record swarm.StackRecord, id uint64) (swarm.Rendered, error) {
	for _, ended := range record.History {
		if ended.ID == id && ended.To.Content != record.Accepted.Content {
			return ended.To, nil
		}
	}
	return swarm.Rendered{}, errors.New("that version is not retained, or differs from the current one only in " +
		"external secrets, which a rollback does not restore; use `gitswarm secret set` for those")
}

func rollbackTarget(record swarm.StackRecord, to swarm.Revision) (swarm.Rendered, error) {
	if to == "" && record.Healthy.Content != "" && record.Healthy.Content != record.Accepted.Content {
		return record.Healthy, nil
	}
	for _, ended := range record.History {
		wanted := ended.To.Revision == to || to == "" && ended.Phase == swarm.PhaseHealthy
		// A commit may have been rolled out again with variables that failed.
		wanted = wanted && (ended.Phase == swarm.PhaseHealthy || !slices.ContainsFunc(record.History, func(e swarm.Ended) bool {
			return e.Phase == swarm.PhaseHealthy && e.To.Revision == to && e.To.Variables != ended.To.Variables
		}))
		if wanted && ended.To.Content != "" && ended.To.Content != record.Accepted.Content {
			return ended.To, nil
		}
	}
	if to == "" {
		return swarm.Rendered{}, fmt.Errorf("no earlier healthy revision exists; run `gitswarm stack history %s` to list revisions", record.Name)
	}
	return swarm.Rendered{}, fmt.Errorf("revision %s is not retained or is already running; run `gitswarm stack history %s` to list revisions", to.Short(), record.Name)
}

// Redeploy replaces the tasks of services; with pull, their images are
// resolved anew first. No services means all of the stack's.
func (m *Manager) Redeploy(ctx context.Context, name swarm.StackName, services []string, pull bool, by string) error {
	if !pull {
		return m.Restart(ctx, name, services, by)
	}
	return m.renew(ctx, name, builds.Renewal{Services: services, Pull: true}, by)
}

// Rebuild builds the images of services again without the build cache, and deploys them. With pull, it
// also resolves image tags again. No services means all of the stack's.
func (m *Manager) Rebuild(ctx context.Context, name swarm.StackName, services []string, pull bool, by string) error {
	if !m.store.Speaks(swarm.ComposeLevel) {
		return fmt.Errorf("restart %s: a manager runs an older version that cannot force a rebuild; run `gitswarm cluster upgrade`", name)
	}
	return m.renew(ctx, name, builds.Renewal{Services: services, Pull: pull, NoCache: true}, by)
}

// renew deploys a stack with new images.
func (m *Manager) renew(ctx context.Context, name swarm.StackName, renewal builds.Renewal, by string) error {
	record, stack, err := m.revision(ctx, name, func(r swarm.StackRecord) swarm.Rendered { return r.Accepted })
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if err := known(stack, renewal.Services); err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if renewal.NoCache && !slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return isBuilt(s) && renewal.Selects(s) }) {
		return fmt.Errorf("restart %s: --no-cache has no effect, because no selected service is built; use --pull to pull newer images", name)
	}
	if moved, err := m.rebaseHead(ctx, record, renewal, by); moved || err != nil {
		return err
	}
	head, err := m.resolveAnew(ctx, record, stack, renewal)
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	failedBefore := slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == head.Content })
	switch {
	case head.Unbuilt:
		return m.redeployUnbuilt(ctx, record, head, by)
	case failedBefore && revisions.Base(record).Revision != head.Revision && record.Rollout.Phase != swarm.PhasePaused:
		return m.redeployBase(ctx, record, renewal, by)
	}
	cause := &changelog.Request{Summary: "update the images of " + cmp.Or(strings.Join(renewal.Services, ", "), "all services")}
	err = m.admit(ctx, store.Command{By: by, Change: cause, Operate: &store.Operate{Stack: name, Accept: &head}})
	if err != nil || !failedBefore {
		return err
	}
	if record, _ = m.store.View().Stack(name); record.Head.Content != head.Content {
		return imagesFailedBefore(name)
	}
	_, err = m.switchRevision(ctx, record, control.Switch{Retry: true}, "", by) // the user asks for these images again
	return err
}

func imagesFailedBefore(name swarm.StackName) error {
	return fmt.Errorf("restart %s: the newest images have failed before; push fixed ones, or see `gitswarm stack history %[1]s`", name)
}

// redeployBase gives new images to the revision that runs in place of a commit that failed, and that
// no new image would repair.
func (m *Manager) redeployBase(ctx context.Context, record swarm.StackRecord, renewal builds.Renewal, by string) error {
	running := record
	running.Accepted = revisions.Base(record)
	stack, err := m.content(ctx, running.Accepted.Content)
	if err != nil {
		return err
	}
	next, err := m.resolveAnew(ctx, running, stack, renewal)
	switch {
	case err != nil:
		return fmt.Errorf("restart %s: %w", record.Name, err)
	case next.Unbuilt:
		return m.redeployUnbuilt(ctx, record, next, by)
	case next.Content == running.Accepted.Content:
		return nil
	case slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == next.Content }):
		return imagesFailedBefore(record.Name)
	}
	return m.admitUpdate(ctx, by, revisions.Instead(record, next, record.Accepted)...)
}

// resolveAnew renders the accepted stack again with fresh digests.
func (m *Manager) resolveAnew(ctx context.Context, record swarm.StackRecord, stack *swarm.Stack, renewal builds.Renewal) (swarm.Rendered, error) {
	anew := *stack
	anew.Services = slices.Clone(stack.Services)
	if err := m.rebase(ctx, record, &anew, renewal); err != nil {
		return swarm.Rendered{}, err
	}
	images := make(map[string]swarm.ImageFacts)
	for _, service := range anew.Services {
		if isBuilt(imageOwner(stack, service)) {
			continue
		}
		if renewal.Pull && renewal.Selects(service) {
			images[service.Task.Image] = swarm.ImageFacts{}
			m.registry.Forget(service.Task.Image)
		}
	}
	if err := m.resolveImages(ctx, images); err != nil {
		return swarm.Rendered{}, err
	}
	for _, service := range reconciler.Ordered(&anew) {
		facts, asked := images[service.Task.Image]
		if asked && facts.Manifest != service.Image.Manifest {
			if fromImage := service.Task.Health; fromImage != nil && fmt.Sprint(fromImage) == fmt.Sprint(service.Image.Health) {
				service.Task.Health = nil
			}
			service.Image = facts
			applyFacts(service)
		}
		if err := m.assignSpec(ctx, &anew, service, stack); err != nil {
			return swarm.Rendered{}, err
		}
	}
	head := record.Accepted
	content, err := m.put(ctx, &anew)
	head.Content, head.Unbuilt = content, len(anew.Builds) > 0
	return head, err
}

// Restart replaces the tasks of services, and of those that follow them, one at
// a time. No services means all of the stack's but its jobs.
func (m *Manager) Restart(ctx context.Context, name swarm.StackName, services []string, by string) error {
	_, stack, err := m.revision(ctx, name, revisions.Base)
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if err := known(stack, services); err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if len(services) == 0 {
		services = reconciler.Restartable(stack)
	}
	if len(services) == 0 {
		return fmt.Errorf("restart %[1]s: the stack has only jobs; name the ones to run again: gitswarm restart %[1]s/SERVICE", name)
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Restart: reconciler.WithFollowers(stack, services)})
}

// Scale sets the replicas of services until a revision changes them.
func (m *Manager) Scale(ctx context.Context, name swarm.StackName, replicas map[string]int, by string) error {
	_, stack, err := m.revision(ctx, name, revisions.Base)
	if err != nil {
		return fmt.Errorf("scale %s: %w", name, err)
	}
	for service, n := range replicas {
		found, ok := stack.Service(service)
		switch {
		case !ok:
			return fmt.Errorf("scale %s: %w", name, known(stack, []string{service}))
		case found.Mode != swarm.Replicated:
			return fmt.Errorf("scale %s/%s: its mode is %s; only replicated services can be scaled", name, service, found.Mode)
		case n > 1 && slices.ContainsFunc(found.Task.Networks, func(a swarm.Attachment) bool { return a.Address != "" }):
			return fmt.Errorf("scale %s/%s: its Compose file sets ipv4_address, which allows only one replica; remove that first", name, service)
		case n > 1 && found.Standby != nil:
			return fmt.Errorf("scale %s/%s: its Compose file sets x-gitswarm.standby, which allows only one replica; remove that first", name, service)
		case n < 0 || n > maxReplicas:
			return fmt.Errorf("scale %s/%s: invalid replica count %d: must be between 0 and %d", name, service, n, maxReplicas)
		}
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Scale: replicas})
}

// maxReplicas bounds one service, as the compose loader does.
const maxReplicas = 10_000

// Rebalance asks a stack, or every one, to move replicas to emptier nodes, one
// at a time, and returns how many of each service have a better node now.
func (m *Manager) Rebalance(ctx context.Context, name swarm.StackName, by string) (map[swarm.ServiceID]int, error) {
	view := m.store.View()
	records := view.Stacks()
	if name != "" {
		record, err := m.record(name)
		if err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", name, err)
		}
		records = []swarm.StackRecord{record}
	}

	var stacks []reconciler.View
	for _, record := range records {
		stackView, _, err := m.viewStack(ctx, view, record.Name)
		if err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", record.Name, err)
		}
		if len(reconciler.Movable(stackView.Healthy)) > 0 && !record.Removing {
			stacks = append(stacks, stackView)
		}
	}
	moves := reconciler.Moves(stacks, m.placer.Load(), m.store.Now())
	moving := make(map[swarm.StackName]bool)
	for service := range moves {
		moving[service.Stack()] = true
	}
	for _, stack := range stacks {
		// Stacks move concurrently, so one without a planned move could take the room that is
		// meant for another. A stack that cannot move yet is evaluated when it can.
		deferred := stack.Record.Frozen() || !stack.Record.Rollout.Phase.Ended()
		if name == "" && !moving[stack.Record.Name] && !deferred {
			continue
		}
		if err := m.operate(ctx, by, store.Operate{Stack: stack.Record.Name, Rebalance: true}); err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", stack.Record.Name, err)
		}
	}
	return moves, nil
}

// Suspend keeps a stack as it is: no commit is rolled out until Resume.
func (m *Manager) Suspend(ctx context.Context, name swarm.StackName, why, by string) error {
	if why == "" {
		why = "by " + by
	}
	if _, err := m.record(name); err != nil {
		return fmt.Errorf("suspend %s: %w", name, err)
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Suspend: &why})
}

// Resume ends Suspend, and Apply: then the stack is read from its repository again.
func (m *Manager) Resume(ctx context.Context, name swarm.StackName, by string) error {
	record, err := m.record(name)
	if err != nil {
		return fmt.Errorf("resume %s: %w", name, err)
	}
	none := ""
	if err := m.operate(ctx, by, store.Operate{Stack: name, Suspend: &none}); err != nil || record.Applied == nil {
		return err
	}
	record, _ = m.store.View().Stack(name) // a stack from `up` had no source until now
	return m.watches.Retry(ctx, record.Source)
}

func (m *Manager) operate(ctx context.Context, by string, operate store.Operate) error {
	return m.admit(ctx, store.Command{By: by, Operate: &operate})
}

func (m *Manager) record(name swarm.StackName) (swarm.StackRecord, error) {
	record, found := m.store.View().Stack(name)
	if !found {
		return record, errNoStack
	}
	return record, nil
}

// revision returns a stack's record and the content of one of its revisions.
func (m *Manager) revision(ctx context.Context, name swarm.StackName, pick func(swarm.StackRecord) swarm.Rendered) (swarm.StackRecord, *swarm.Stack, error) {
	record, err := m.record(name)
	if err != nil {
		return record, nil, err
	}
	stack, err := m.content(ctx, pick(record).Content)
	if err == nil && stack == nil {
		err = fmt.Errorf("no revision has been accepted yet: %s", problemText(record))
	}
	return record, stack, err
}

// known refuses service names that the stack does not have.
func known(stack *swarm.Stack, services []string) error {
	for _, name := range services {
		if _, found := stack.Service(name); !found {
			var names []string
			for _, service := range stack.Services {
				names = append(names, service.Name)
			}
			return fmt.Errorf("service %q not found; the stack has %v", name, names)
		}
	}
	return nil
}
