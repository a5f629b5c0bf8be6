package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A removed stack whose receiver needs only its data stops the services that write it. The others keep
// serving until their claims have moved. For a stack that stays, see handover_linger.go.

// displacedBy returns the services of a giver that write data which a receiver must write alone.
func displacedBy(receiver, giver *swarm.Stack) (names []string) {
	if receiver == nil || giver == nil {
		return nil
	}
	for _, service := range receiver.Services {
		if !singlewriter.Required(&service) {
			continue
		}
		writer := swarm.Writer{Stack: receiver.Name, Spec: &service.Task}
		for _, old := range giver.Services {
			shared := writer.Shared(swarm.Writer{Stack: giver.Name, Spec: &old.Task})
			if len(shared) > 0 || needsData(receiver.Name, service, giver.Name, old) {
				names = append(names, swarm.DeclaredService(old.Name))
			}
		}
	}
	return names
}

// mayLeaveInPart reports whether a removed stack can get its data back.
func mayLeaveInPart(r swarm.StackRecord) bool { return r.Leaves() && r.Joint.MayReturn() }

// updatedWriters returns the services that have a single-writer task of an unfinished rollout. The healthy
// revision does not show which data they write.
func updatedWriters(view *store.View, stack swarm.StackName, healthy *swarm.Stack) (names []string) {
	for t := range view.EachTask(stack) {
		old, _ := healthy.Service(t.Service.Name())
		mayRun := t.Status.State.Live() || t.Desired <= swarm.DesiredRun
		if t.Exclusive && t.Run == nil && t.Spec != old.Spec && mayRun {
			names = append(names, t.Service.Name())
		}
	}
	return names
}

// withLeftoverWriters returns the healthy revision, and a service for each single writer that a superseded
// rollout has started. Such a task may hold other data than the healthy revision does.
func (h *handovers) withLeftoverWriters() *swarm.Stack {
	all := *h.stack.Healthy
	for _, t := range h.stack.Tasks {
		if spec := h.stack.Specs[t.Spec]; spec != nil && t.Exclusive && t.Run == nil && t.Status.State.Live() {
			writer := swarm.Service{Name: t.Service.Name(), Replicas: 1, Task: swarm.TaskSpec{Mounts: spec.WithImplicitVolumes(t.Implicit).Mounts}}
			all.Services = append(slices.Clip(all.Services), writer)
		}
	}
	return &all
}

// HasMadeWay reports whether a removed stack that still serves claims has nothing left that could write a
// receiver's data. The reconciler does not start a service of such a stack once its last task is gone.
func HasMadeWay(view *store.View, giver swarm.StackRecord, healthy, receiver *swarm.Stack) bool {
	displaced := append(displacedBy(receiver, healthy), updatedWriters(view, giver.Name, healthy)...)
	return mayLeaveInPart(giver) && giver.Rollout.Handover.Peer != "" && areGone(view, giver.Name, displaced)
}

// areGone reports whether there are displaced services, and neither they nor a one-off command can still write.
func areGone(view *store.View, stack swarm.StackName, displaced []string) bool {
	for t := range view.EachTask(stack) {
		isCommand, finishedRun := t.Run != nil && !t.IsPreStart(), t.Run != nil && !t.Status.State.Live()
		if !finishedRun && (isCommand || slices.Contains(displaced, t.Service.Name())) {
			return false
		}
	}
	return len(displaced) > 0
}

// stopsFirst returns the services that this stack stops for a receiver, or whether all of it goes first.
func (h *handovers) stopsFirst(receiver swarm.StackRecord, next *swarm.Stack) (displaced []string, all bool) {
	own := h.stack.Record
	displaced = displacedBy(h.content(receiver.Accepted), h.stack.Healthy)
	if own.Leaves() && len(displaced) == 0 && len(updatedWriters(h.view, own.Name, h.stack.Healthy)) > 0 {
		displaced = displacedBy(h.content(receiver.Accepted), h.content(own.Accepted)) // by its unfinished rollout
		if len(displaced) > 0 && !mayLeaveInPart(own) {
			return nil, true
		}
	}
	if len(displaced) == 0 || !mayLeaveInPart(own) || receiver.Held() {
		irreversible := own.Leaves() && !own.Joint.MayReturn() && areGone(h.view, own.Name, displaced)
		return nil, irreversible || h.goesFirst(receiver, next)
	}
	displaced = append(displaced, updatedWriters(h.view, own.Name, h.stack.Healthy)...)
	for _, peer := range h.changingPeers() { // the receiver may depend on them
		displaced = append(displaced, displacedBy(h.next(peer), h.stack.Healthy)...)
	}
	return displaced, h.goesFirst(receiver, next, displaced...)
}
