package joint

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// An Item is something that can move between stacks. One of its fields is set.
type Item struct {
	Service string
	Data    string // see swarm.Mount.WrittenData
	Address string // a domain or a published port
	Binding string // a port or a fixed address whose receiver cannot start beside its giver
	Unknown bool   // the stack's files were refused, so it may be about to take anything
}

// Given returns what a stack gives up between two revisions. Either may be nil.
func Given(before, after *swarm.Stack) []Item {
	mayStopFirst := func(name string) bool {
		old, _ := before.Service(name)
		next, stays := after.Service(name)
		reservesLess := next.Reservations.Memory < old.Reservations.Memory || next.Reservations.NanoCPUs < old.Reservations.NanoCPUs
		freesCapacity := reservesLess || next.Replicas < old.Replicas
		return !stays || freesCapacity || !slices.Equal(old.Task.HostPorts, next.Task.HostPorts)
	}
	return slices.Concat(items(before, after, singlewriter.AbandonedWriters(before, after)),
		except(addresses(before, mayStopFirst), addresses(after, anyService)),
		except(bindings(before, allPorts), bindings(after, allPorts)))
}

// Taken returns what a stack gains between two revisions. Either may be nil.
func Taken(before, after *swarm.Stack) []Item {
	return slices.Concat(items(after, before, singlewriter.NewWriters(before, after)),
		except(addresses(after, anyService), addresses(before, anyService)),
		except(bindings(after, hostPorts), bindings(before, hostPorts)))
}

// MayStopFirst reports whether a stack may have to give something up before its receiver is healthy. A binding
// counts only if it is taken: an ingress port that stays one is handed over while both services run.
func MayStopFirst(given []Item, taken map[Item]bool) bool {
	return slices.ContainsFunc(given, func(item Item) bool { return item.Binding == "" || taken[item] })
}

func anyService(string) bool { return true }

func except(all, others []Item) []Item {
	common := make(map[Item]bool)
	for _, item := range others {
		common[item] = true
	}
	return slices.DeleteFunc(all, func(item Item) bool { return common[item] })
}

func hostPorts(s swarm.Service) []swarm.Port { return s.Task.HostPorts }

func allPorts(s swarm.Service) []swarm.Port { return slices.Concat(s.Ports, s.Task.HostPorts) }

func portNames(ports []swarm.Port) (names []string) {
	for _, port := range ports {
		if port.Published != 0 {
			names = append(names, fmt.Sprintf("%d/%s", port.Published, port.Protocol))
		}
	}
	return names
}

func bindings(stack *swarm.Stack, ports func(swarm.Service) []swarm.Port) (found []Item) {
	if stack == nil {
		return nil
	}
	for _, service := range stack.Services {
		for _, port := range portNames(ports(service)) {
			found = append(found, Item{Binding: port})
		}
		for _, attachment := range service.Task.Networks {
			if attachment.Address != "" {
				found = append(found, Item{Binding: attachment.Address})
			}
		}
	}
	return found
}

func addresses(stack *swarm.Stack, selected func(service string) bool) (found []Item) {
	if stack == nil {
		return nil
	}
	for _, service := range stack.WithoutPreStart().Services {
		if !selected(service.Name) {
			continue
		}
		for _, route := range service.Routes {
			for _, host := range route.Rule.Hosts() {
				found = append(found, Item{Address: host})
			}
		}
		for _, port := range portNames(allPorts(service)) {
			found = append(found, Item{Address: port})
		}
	}
	return found
}

func items(with, without *swarm.Stack, writers []singlewriter.Writer) (found []Item) {
	if with == nil {
		return nil
	}
	for _, service := range with.WithoutPreStart().Services {
		if _, both := without.Service(service.Name); !both {
			found = append(found, Item{Service: service.Name})
		}
	}
	for _, w := range writers {
		for _, mount := range w.Spec.Mounts {
			if data := mount.WrittenData(w.Stack); data != "" {
				found = append(found, Item{Data: data})
			}
		}
	}
	return found
}

// Readiness is how far a part is from being deployed. Greater is worse.
type Readiness int

// The degrees of readiness.
const (
	Finished  Readiness = iota
	Prepared            // it is built and admitted
	Preparing           // it is being built or rolled back
	Stuck               // it waits for an image, capacity or the like
	Blocked             // it waits for a person or a deployment window
	Failed
)

// A Part is one stack of a joint change.
type Part struct {
	swarm.StackRecord
	Gives, Takes []Item // by its newest commit
	Retains      []Item // until its removal is approved

	Gave bool // its accepted revision lacks something of Gives
	Runs bool // it has or is about to have containers for what it takes

	Canary bool // its newest commit updates a service that has a canary

	Keeps bool // its rollback has failed, and left a writer that only a completed rollback stops

	Stopped bool // what it gave no longer runs
	Idle    bool // its rollout is under way, but has started nothing, so no deadline of its own applies

	Unserved []Item // the data that its accepted revision takes, and that has no healthy writer
	Pauses   bool   // one of those writers has failure_action: pause

	// Rules is what windows and after: hold it for. Stacks that are held themselves do not count.
	Rules swarm.Hold
	After []swarm.StackName // the stacks that it deploys after
}

// readiness also returns a phrase to follow the stack's name. That never quotes a container's output.
func (p *Part) readiness() (Readiness, string) {
	switch {
	case p.Problem != nil && p.Joint.Passive:
		return Prepared, ""
	case p.Problem != nil:
		return p.readinessOfHead()
	case p.Removing, p.Accepted.Content == p.Healthy.Content:
		return Finished, ""
	case rolloutFailed(p.StackRecord):
		return Failed, "failed to roll out"
	case p.Rollout.Phase == swarm.PhaseRollingBack:
		return Preparing, ""
	}
	return Prepared, ""
}

func (p *Part) readinessOfHead() (Readiness, string) {
	switch p.Problem.Kind {
	case swarm.ProblemHeld:
		switch {
		case p.expedited():
		case p.Rules.Blocked:
			return Blocked, "deploys after " + string(p.Rules.After)
		case !p.Rules.Opens.IsZero():
			return Blocked, "waits for a deployment window"
		}
		return Prepared, ""
	case swarm.ProblemBuilding:
		return Preparing, ""
	case swarm.ProblemWaiting:
		return Stuck, "cannot be deployed yet"
	case swarm.ProblemApproval:
		return Blocked, "needs approval"
	case swarm.ProblemApplied:
		return Blocked, "was applied manually"
	case swarm.ProblemBuildFailed:
		return Failed, "failed to build"
	case swarm.ProblemQuarantine:
		return Failed, "was rolled back"
	}
	return Failed, "was refused"
}

func (p *Part) expedited() bool { return p.Gate != nil && p.Gate.Expedited }

// stalls reports whether the part waits without a time limit: in its rollout, or with a later commit.
func (p *Part) stalls() bool {
	readiness, _ := p.readiness()
	return p.Idle || p.Rollout.Phase.Ended() && (readiness == Preparing || readiness == Stuck)
}

// awaitsFailedPeer reports whether the part's rollout has ended because a stack with which it exchanges a
// domain or port has failed. It would resume only after a fix of that stack.
func (p *Part) awaitsFailedPeer() bool {
	r := p.Rollout
	return r.Withdrawn && r.Handover.Failed && r.Phase.Ended() && r.To.Content == p.Accepted.Content
}

// mustWithdraw reports whether the part has failed, and could restart its new services automatically.
func (p *Part) mustWithdraw() bool {
	phase := p.Rollout.Phase
	abandoned := phase == swarm.PhasePaused && p.IsStopped() && p.Healthy.Content == "" // it cannot roll back
	failed := phase == swarm.PhaseFailed && p.Accepted.Content != p.Healthy.Content
	ended := abandoned || failed || phase == swarm.PhaseRolledBack
	return ended && rolloutFailed(p.StackRecord) && !IsWithdrawn(p.StackRecord)
}

// isPaused reports whether the part has failed, and keeps what it took until an operator decides.
func (p *Part) isPaused() bool {
	givesBack := p.mustWithdraw() || Vacates(p.StackRecord)
	return p.Rollout.Phase == swarm.PhasePaused && rolloutFailed(p.StackRecord) && !givesBack
}

// NoteLeftovers sets Runs and Keeps if the part's rollback has failed, which leaves tasks of both revisions.
// A withdrawal removes only the services that the failed revision added.
func (p *Part) NoteLeftovers(healthy *swarm.Stack, tasks []swarm.Task) {
	if p.Rollout.Phase != swarm.PhaseFailed || healthy == nil {
		return
	}
	withdrawable := rolloutFailed(p.StackRecord) && p.Rollout.To.Content != p.Healthy.Content
	newest := make(map[swarm.Replica]time.Time)
	for _, t := range tasks {
		if t.Run == nil && t.Created.After(newest[t.Replica()]) {
			newest[t.Replica()] = t.Created
		}
	}
	for _, t := range tasks {
		old, existed := healthy.Service(t.Service.Name())
		mayRestart := t.Desired <= swarm.DesiredRun && t.Created.Equal(newest[t.Replica()])
		switch live := t.Status.State.Live(); {
		case t.Run != nil, t.Spec == old.Spec:
		case withdrawable && !existed:
			p.Runs = p.Runs || live
		case t.Exclusive && (live || mayRestart):
			p.Keeps = true
		}
	}
}

// suspendsDataOf reports whether a suspension keeps the part from either serving a giver's data or failing.
func (p *Part) suspendsDataOf(giver *Part) bool {
	suspended := p.Suspended != "" && !p.IsStopped()
	abortable := p.Rollout.To.Content == p.Accepted.Content || p.Rollout.Phase.Ended()
	given := func(item Item) bool { return slices.Contains(giver.Gives, item) }
	awaitsOperator := p.Pauses && !p.Idle
	return suspended && abortable && !awaitsOperator && slices.ContainsFunc(p.Unserved, given)
}

// rolloutFailed reports whether the accepted revision has failed, and has not been retried since.
func rolloutFailed(r swarm.StackRecord) bool {
	backsOff := r.Rollout.To.Content == r.Accepted.Content && !r.Rollout.Again.IsZero()
	return isQuarantined(r) || backsOff && r.Rollout.Phase != swarm.PhaseRollingBack
}

func isQuarantined(r swarm.StackRecord) bool {
	return slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool { return q.Content == r.Accepted.Content })
}

// IsWithdrawn reports whether a stack has given back what its accepted revision takes over.
func IsWithdrawn(r swarm.StackRecord) bool { return r.Joint.Withdrawn && isQuarantined(r) }

// Vacates reports whether a stack must run nothing, because it gave back what it took over and has no
// earlier revision. A retry or a commit ends that.
func Vacates(r swarm.StackRecord) bool {
	return IsWithdrawn(r) && r.Healthy.Content == "" && !isRolling(r) && !r.Removing
}

// Aborts reports whether a stack must end its rollout, even if it is suspended, so that a giver can return.
func Aborts(r swarm.StackRecord) bool { return IsWithdrawn(r) && isRolling(r) && !r.Removing }

func isRolling(r swarm.StackRecord) bool {
	return !r.Rollout.Phase.Ended() && r.Rollout.Phase != swarm.PhasePaused
}
