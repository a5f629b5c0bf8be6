package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Obstacles returns the reasons why the rollout of the accepted revision cannot begin now: it fails
// the pre-flight checks, or has to wait for other rollouts. The declared argument lists networks that
// are treated as if they had already been created or updated.
func (p *Placer) Obstacles(view *store.View, stackView reconciler.View, declared []swarm.AllocatedNetwork) []string {
	record := stackView.Record
	p.setCrowded(record.Name, false)
	if stackView.Accepted == nil || !RolloutPending(record) || hasReturned(record) {
		return nil
	}
	if !isRollback(record) && p.occupancy.saturated(record.Name) {
		return []string{reasonSaturated}
	}
	found, crowded := p.preflight(view, stackView, declared)
	if crowded {
		p.setCrowded(record.Name, true)
		found = append(found, reasonCrowded)
	}
	return found
}

// hasReturned reports whether a stack takes back what it gave to a receiver that failed. Its database must
// start even if a third stack keeps a domain or port that it has taken over in the meantime.
func hasReturned(record swarm.StackRecord) bool {
	return record.Joint.Waits && record.Accepted.Content == record.Healthy.Content
}

// isRollback reports whether the stack returns to its healthy revision, or leaves it because an operator
// rolled it back. Like an automatic rollback, that does not wait for a saturated node.
func isRollback(record swarm.StackRecord) bool {
	if record.Healthy.Content == "" {
		return false
	}
	return record.Accepted.Content == record.Healthy.Content || slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool {
		return q.Content == record.Healthy.Content && q.IsManual()
	})
}

// PlanObstacles is Obstacles for a dry run. It runs the pre-flight checks even if the rollout would
// wait for others, and returns the reason for that wait separately.
func (p *Placer) PlanObstacles(view *store.View, stackView reconciler.View, declared []swarm.AllocatedNetwork) (found []string, wait string) {
	if stackView.Accepted == nil || !RolloutPending(stackView.Record) {
		return nil, ""
	}
	found, crowded := p.preflight(view, stackView, declared)
	switch {
	case !isRollback(stackView.Record) && p.occupancy.saturated(stackView.Record.Name):
		wait = reasonSaturated
	case crowded:
		wait = reasonCrowded
	}
	return found, wait
}

// preflight checks the accepted revision before anything changes, so that a rollout that cannot
// succeed never starts. It also reports whether other rollouts may hold the room that a replica
// needs to start next to the old one.
func (p *Placer) preflight(view *store.View, stackView reconciler.View, declared []swarm.AllocatedNetwork) (found []string, crowded bool) {
	trial := store.Decide{Networks: slices.Clone(declared)}
	problems := p.allocateNetworks(view, stackView.Record.Name, []*swarm.Stack{stackView.Accepted}, &trial)
	problems = append(problems, p.missingNetworks(pendingNetworks{view, &trial}, stackView)...)
	moves := p.newHandovers(view, stackView)
	if problems = append(problems, moves.obstacles()...); len(problems) == 0 {
		final := moves.divide(reconciler.Target(stackView), func(move, bool) bool { return true })
		problems = p.allocateEndpoints(view, final, stacksOf(stackView), &trial)
	}
	found = append(found, problems...)
	for _, network := range trial.Networks {
		if err := NetworkSupported(view, network); err != nil {
			found = append(found, err.Error())
		}
	}
	found = append(found, busyPorts(view, stackView)...)
	found = append(found, p.doublePorts(view, stackView)...)
	found = append(found, unsupportedFeatures(view, stackView)...)
	found = append(found, p.missingVolumes(view, stackView)...)

	simulated, placements := p.tryPlan(view, stackView, reconciler.DiffContent(stackView))
	stopsFirst := false
	for _, placement := range placements { // as if the tasks being replaced were gone
		if placement.Node == "" {
			return append(found, placement.Why), false
		}
		stopsFirst = stopsFirst || placement.NoRoom != ""
	}
	if len(problems) == 0 {
		found = append(found, p.missingAddresses(view, stackView, simulated.wanted, trial)...)
	}
	// Other rollouts may hold the room only for a while, and stopping first could interrupt the service.
	return found, stopsFirst && p.RollingBeside(stackView.Record.Name) >= MaxRolling
}

// MissingExternals reports the external networks and volumes that a stack cannot use now.
func (p *Placer) MissingExternals(view *store.View, stack *swarm.Stack) []string {
	stackView := reconciler.View{Record: swarm.StackRecord{Name: stack.Name}, Accepted: stack}
	return append(p.missingNetworks(pendingNetworks{view, &store.Decide{}}, stackView), p.missingVolumes(view, stackView)...)
}

// missingNetworks reports external networks that do not exist, or are about to be removed.
func (p *Placer) missingNetworks(all pendingNetworks, stackView reconciler.View) []string {
	var found []string
	for _, network := range stackView.Accepted.Networks {
		id := all.resolve(stackView.Record.Name, network.Name)
		_, exists := all.get(id)
		stack, own, owned := strings.Cut(string(id), "/")
		owner, _ := all.view.Stack(swarm.StackName(stack))
		leaves := owner.Removing || owner.Held() && owner.Head.Content == ""
		if grant, needed := foreignNetwork(all.view, stackView.Record, owner, id); network.External && needed {
			found = append(found, fmt.Sprintf("join network %s: it belongs to another environment. Use another network, or have an admin run `%s`", id.Flat(), grant.Command()))
			continue
		}
		if network.External && owned && leaves {
			found = append(found, fmt.Sprintf("join network %s: its stack %s is being removed. Use another network", id.Flat(), stack))
			continue
		}
		if exists || !network.External {
			continue
		}
		if owner, key := claims.Owner(p.accepted(all.view), claims.NetworkName, id.Flat()); owner != nil && owner.Name != stackView.Record.Name {
			found = append(found, fmt.Sprintf("join network %s: stack %s declares it (%s) but has not created it yet. Run `gitswarm status %[2]s` for details", id.Flat(), owner.Name, key))
			continue
		}
		if owned && renameBlocked(owner) { // possibly by this stack's running revision
			found = append(found, fmt.Sprintf("join network %s: a stack cannot be renamed to %s while others use it. "+
				"Restore the old name in both stacks, and move them to a cluster network first", id.Flat(), stack))
			continue
		}
		if owned && owner.Name != stackView.Record.Name && owner.Problem != nil { // a cluster network would take the name for good
			found = append(found, fmt.Sprintf("join network %s: the newest commit of stack %s is not deployed. Run `gitswarm status %[2]s` for details", id.Flat(), stack))
			continue
		}
		if plain, environment := swarm.SplitEnvironment(id.Flat()); environment != "" {
			grant := swarm.Grant{Stack: swarm.StackName(environment), Rule: swarm.ShareNetwork, Value: plain}
			found = append(found, fmt.Sprintf("join network %[1]s: environment %[2]s has no such network. Add the stack that has it, "+
				"run `gitswarm network create %[1]s --env %[2]s`, or have an admin run `%[3]s`", plain, environment, grant.Command()))
			continue
		}
		missing := "network not found"
		if owned {
			missing = fmt.Sprintf("network not found, and stack %s has no network %s", stack, own)
		}
		found = append(found, fmt.Sprintf("join network %[1]s: %[2]s. Declare it under networks: in gitswarm.yaml, or run `gitswarm network create %[1]s`", id.Flat(), missing))
	}
	return found
}

// foreignNetwork returns the grant that a stack lacks to join another stack's network. Admission cannot see an owner
// that is deployed later.
func foreignNetwork(view *store.View, user, owner swarm.StackRecord, id swarm.NetworkID) (swarm.Grant, bool) {
	source, _ := view.Source(user.Source)
	if owner.Name == "" || owner.Preview != nil || user.Preview != nil || source.Separated == "" {
		return swarm.Grant{}, false
	}
	scope, owners := view.ScopeOf(user.Source), view.ScopeOf(owner.Source)
	network, _ := view.Network(id)
	_, shared := scope.Shared(view.Grants(), swarm.ShareNetwork, id.Flat())
	for _, side := range []swarm.Scope{scope, owners} {
		if _, byName := side.Shared(view.Grants(), swarm.ShareNetwork, network.KnownAs); byName && network.KnownAs != "" {
			shared = true
		}
	}
	ownerSource, _ := view.Source(owner.Source)
	return swarm.Grant{Stack: swarm.StackName(scope.Name), Rule: swarm.ShareNetwork, Value: id.Flat()}, scope != owners && !shared && ownerSource.Separated != ""
}

// renameBlocked reports whether a stack cannot continue its former one, because other stacks use that.
func renameBlocked(record swarm.StackRecord) bool {
	isRename := func(f swarm.Finding) bool { return f.Rule == "x-gitswarm.was" }
	return record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting && slices.ContainsFunc(record.Problem.Refuse, isRename)
}

// RolloutPending reports whether the rollout of the accepted revision has not started yet.
func RolloutPending(record swarm.StackRecord) bool {
	r := record.Rollout
	resumes := r.Withdrawn && r.Phase != swarm.PhaseRollingBack
	return resumes || r.To != record.Accepted || r.Phase == swarm.PhaseWaiting || r.Phase == swarm.PhaseNone
}

// missingVolumes reports external volumes that services mount but that do not exist.
func (p *Placer) missingVolumes(view *store.View, stackView reconciler.View) []string {
	var found []string
	for _, service := range stackView.Accepted.Services {
		for _, id := range MountedVolumes(stackView.Record.Name, service) {
			_, copies := OriginalVolume(view, id)
			if kept, _ := VolumesNamed(view, id); len(kept) > 0 || copies || ownsVolume(stackView, id) {
				continue
			}
			if owner, _ := claims.Owner(p.accepted(view), claims.VolumeName, strings.Replace(string(id), "/", "_", 1)); owner != nil {
				found = append(found, fmt.Sprintf("mount volume %s in %s: stack %s declares it but has not created it yet. Run `gitswarm status %[3]s` for details", id.Shown(), service.Name, owner.Name))
			} else {
				found = append(found, fmt.Sprintf("mount volume %[1]s in %[2]s: volume not found. Run `gitswarm volume ls` to list volumes or `gitswarm volume create %[1]s` to create it", id.Shown(), service.Name))
			}
		}
	}
	return found
}

// missingAddresses allocates addresses for the additional tasks of a simulated rollout, and returns the first failure.
func (p *Placer) missingAddresses(view *store.View, stackView reconciler.View, wanted []scheduler.Wanted, trial store.Decide) []string {
	if len(wanted) == 0 {
		return nil
	}

	table := p.bookAfter(view, stackView.Record.Name, stacksOf(stackView), trial, func(service string) bool {
		_, stays := stackView.Accepted.Service(service)
		return stays
	})
	replaces := make(map[swarm.ServiceID]bool) // one spare address is enough to replace all tasks of a service
	for _, w := range wanted {
		if w.Task != "" && replaces[w.Service] {
			continue
		}
		replaces[w.Service] = replaces[w.Service] || w.Task != ""
		service, _ := stackView.Accepted.Service(w.Service.Name())
		if _, err := table.Take(w.Service, addressRequests(service, stackView.Record.Name, table)); err != nil {
			return []string{err.Error()}
		}
	}
	return nil
}
