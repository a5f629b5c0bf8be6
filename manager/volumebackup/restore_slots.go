package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A restore replaces the data of some replicas in one copy. This file selects those replicas, their
// backup and their node. A request that concerns several copies takes one restore for each.

// restoreStep is one restore. It has no slots if the volume's copies have none.
type restoreStep struct {
	slots swarm.SlotSet
	node  swarm.NodeID // of their copy; empty if they have none
	from  copies.Copy
	lost  bool  // their copy is gone, unreachable or faulty, or has started empty since the backup
	err   error // why there is nothing to restore
}

// layout is how the replicas of a stack use a volume.
type layout struct {
	id       swarm.VolumeID
	stack    swarm.StackName
	services []swarm.Service    // that mount it
	copies   []swarm.KeptVolume // current
	wanted   swarm.SlotSet
}

func (t *term) layoutOf(ctx context.Context, view *store.View, id swarm.VolumeID) (l layout, err error) {
	l = layout{id: id, stack: view.VolumeOwner(id)}
	l.copies, _ = placement.VolumesNamed(view, id)
	l.services, err = t.mountingServices(ctx, view, l.stack, id)
	record, _ := view.Stack(l.stack)
	for _, service := range l.services {
		switch _, slot := id.SplitSlot(); {
		case service.Mode.PerNode():
		case mountOf(l.stack, service, id).Implicit != 0: // each replica has a volume of its own
			l.wanted = swarm.NewSlotSet(slot)
		default:
			l.wanted = l.wanted.With(volumeslots.Wanted(record, service, view.Tasks(l.stack)).List()...)
		}
	}
	return l, err
}

// directories returns the directories of the slots, or nil if replicas on one node share their files.
func (l layout) directories(slots swarm.SlotSet) []string {
	return volumeslots.Directories(l.id, l.stack, l.services, slots)
}

func (l layout) copyOf(slot int) swarm.KeptVolume {
	if at := slices.IndexFunc(l.copies, func(v swarm.KeptVolume) bool { return v.Slots.Has(slot) }); at >= 0 {
		return l.copies[at]
	}
	return swarm.KeptVolume{}
}

// planSteps returns the restores that a request asks for, by ascending slot. There is at least one.
func (t *term) planSteps(ctx context.Context, view *store.View, l layout, choose chooser) ([]restoreStep, error) {
	request, source := choose.request, choose.source()
	if l.wanted == "" || !t.Store.Speaks(swarm.ReplicaLevel) || len(l.copies) > 0 && volumeslots.Recorded(l.copies) == "" {
		from, err := choose.copyFor("")
		return []restoreStep{{from: from}}, err
	}
	slots := cmp.Or(request.Slots, l.wanted)
	if choose.named() {
		from, err := choose.copyFor("")
		if err != nil {
			return nil, err
		}
		held := volumeslots.OfBackup(asBackup(from), recordsOf(view, source))
		switch {
		case from.ID == copies.File: // it may have the data of any replica, even one that is scaled away
			held = cmp.Or(request.Slots, slots.With(volumeslots.Recorded(l.copies).List()...))
		case source != l.id && l.wanted == "1" && !held.Has(1) && l.directories(held) == nil:
			held = "1" // a copy of another stack's data, as in a staging stack
		case request.Slots != "" && !held.Overlaps(request.Slots):
			return nil, fmt.Errorf("%s has the data of %s, not of %s", from.Describe(), volumeslots.Describe(held), volumeslots.Describe(request.Slots))
		}
		if slots = cmp.Or(request.Slots, held); l.directories(held) != nil {
			slots = slots.Without(slots.Without(held))
		}
	}
	steps := l.steps(choose, slots)
	wholeVolume := source == l.id && !choose.named() && request.Slots == "" && request.Node == ""
	if wholeVolume && slices.ContainsFunc(steps, func(s restoreStep) bool { return s.err == nil }) {
		steps = l.steps(choose, slots.With(l.scaledAway(choose)...))
	}
	if !choose.named() {
		steps = narrow(steps, func(s restoreStep) bool { return s.lost })
		steps = narrow(steps, func(s restoreStep) bool { return !isNone(s.err) })
	}
	steps = narrow(steps, func(s restoreStep) bool { return s.node == request.Node && s.node != "" })
	for _, s := range steps {
		switch {
		case s.err != nil && l.wanted != "1":
			return nil, fmt.Errorf("%s: %w", volumeslots.Describe(s.slots), s.err)
		case s.err != nil:
			return nil, s.err
		case len(steps) > 1 && request.Node != "" && s.node != request.Node && l.directories(s.slots) == nil:
			return nil, fmt.Errorf("its replicas need a node each; leave out --node, or pass --backup with one from `gitswarm backup ls %s`",
				view.VolumeName(source).Shown())
		}
	}
	return steps, t.checkAllStopped(ctx, view, l, steps)
}

// scaledAway returns the unwanted slots that have an intact copy and a backup. Unless they are restored
// with the others, scaling up brings back the data that the restore was meant to replace.
func (l layout) scaledAway(choose chooser) (slots []int) {
	for _, s := range l.steps(choose, volumeslots.Recorded(l.copies).Without(l.wanted)) {
		if s.err == nil && !s.lost {
			slots = append(slots, s.slots.List()...)
		}
	}
	return slots
}

// checkNextSteps refuses a request that would stop halfway, and leave some replicas with restored data and
// others with newer data. A lost replica has no data, so it does not hold up the others.
func (t *term) checkNextSteps(ctx context.Context, view *store.View, request control.RestoreRequest, list copies.List, steps []restoreStep) error {
	for _, s := range steps {
		if s.lost {
			continue
		}
		request.Slots, request.Backup = s.slots, ""
		request.Copy, request.CopyNode = s.from.ID, s.from.Node
		if _, err := t.planFrom(ctx, view, request, list); err != nil {
			return fmt.Errorf("%s on %s: %w; no replica was restored", volumeslots.Describe(s.slots), hostname(view, s.node), err)
		}
	}
	return nil
}

// narrow returns the steps that match, or all of them if none does.
func narrow(steps []restoreStep, matches func(restoreStep) bool) []restoreStep {
	if !slices.ContainsFunc(steps, matches) {
		return steps
	}
	return slices.DeleteFunc(steps, func(s restoreStep) bool { return !matches(s) })
}

// steps groups slots by their live copy and the copy that replaces it.
func (l layout) steps(choose chooser, slots swarm.SlotSet) (steps []restoreStep) {
	for _, slot := range slots.List() {
		v := l.copyOf(slot)
		step := restoreStep{slots: swarm.NewSlotSet(slot), node: v.Node}
		if l.directories(step.slots) == nil { // replicas that share their files can only be restored together
			step.slots = cmp.Or(v.Slots, step.slots)
		}
		step.from, step.err = choose.copyFor(step.slots)
		emptied := choose.source() == l.id && step.from.Readable() && step.from.Taken.Before(v.Stamp.Created)
		step.lost = !nodeReady(choose.view, v.Node) || v.Fault != "" || emptied
		same := func(s restoreStep) bool {
			return s.node == step.node && s.from.ID == step.from.ID && s.from.Node == step.from.Node
		}
		if at := slices.IndexFunc(steps, same); at >= 0 {
			steps[at].slots = steps[at].slots.With(step.slots.List()...)
		} else {
			steps = append(steps, step)
		}
	}
	return steps
}

// checkAllStopped refuses to restore several members of a quorum group that serve. One at a time, each
// would be overwritten by the others, and all at once would be an unrequested outage.
func (t *term) checkAllStopped(ctx context.Context, view *store.View, l layout, steps []restoreStep) error {
	stack, err := disruption.Load(ctx, view, t.contents, l.stack)
	var users []swarm.Task
	for _, s := range steps {
		if !s.lost && len(steps) > 1 {
			users = append(users, t.replicasOn(view, l.id, s.node)...)
		}
	}
	for _, group := range stack.Groups() {
		if len(serving(view, group, users)) > 1 {
			return fmt.Errorf("the members of quorum group %s are running and would overwrite each other's restored data; "+
				"run `gitswarm stop %s` first, or restore one member with --backup", group.Name, l.stack)
		}
	}
	return err
}

// placeSlots is place for a restore that has slots. It prefers a node without another member of the
// service's quorum group, and then one without another replica's copy. If there is none, replicas with a
// directory each can share a copy.
func (t *term) placeSlots(ctx context.Context, view *store.View, l layout, job *restoreJob) error {
	var taken, crowded []swarm.NodeID
	for _, v := range l.copies {
		if ownership.Remaining(job.Restore, v) != "" || v.Slots == "" && v.Node != job.Node {
			taken = append(taken, v.Node)
		}
	}
	if job.To == "" {
		record, _ := view.Stack(l.stack)
		peers, _ := singlewriter.Peers(l.id, record, job.service, view.VolumesOwnedBy(l.stack))
		for _, peer := range peers {
			taken = append(taken, peer.Node)
		}
	}
	stack, err := disruption.Load(ctx, view, t.contents, job.Service.Stack())
	if err != nil {
		return err
	}
	group, _ := stack.GroupOf(swarm.Replica{Service: job.Service, Slot: job.Slots.First()})
	for _, task := range stack.Tasks {
		if task.Run == nil && task.Service != job.Service && task.Node != "" && task.Status.State.Live() && slices.Contains(group.Members, task.Replica()) {
			crowded = append(crowded, task.Node)
		}
	}
	directories := l.directories(job.Slots)
	attempts := [][]swarm.NodeID{slices.Concat(taken, crowded), taken}
	switch {
	case directories == nil && slices.Contains(taken, job.To):
		return fmt.Errorf("node %s has another replica's copy of the volume; choose another node, or leave out --node", hostname(view, job.To))
	case job.To != "":
		attempts = [][]swarm.NodeID{nil}
	case directories != nil:
		attempts = append(attempts, nil)
	}
	for _, avoided := range slices.CompactFunc(attempts, slices.Equal) {
		trial := *job
		trial.service.Constraints = slices.Clone(job.service.Constraints)
		for _, node := range avoided {
			trial.service.Constraints = append(trial.service.Constraints, "node.id!="+string(node))
		}
		if err = t.place(ctx, view, &trial); err == nil {
			job.To = trial.To
			break
		}
	}
	switch {
	case errors.Is(err, ErrNoNode) && job.To == "" && directories == nil && len(taken) > 0:
		return fmt.Errorf("%w %s: %s needs a node without another replica's copy of the volume, and no such node suits it; add or activate one (see `gitswarm node ls`)",
			ErrNoNode, job.Service, volumeslots.Describe(job.Slots))
	case err != nil || !slices.Contains(taken, job.To):
		return err
	}
	return t.shareCopy(view, job, directories)
}

// shareCopy makes a job restore only the given directories of the copy on its node.
func (t *term) shareCopy(view *store.View, job *restoreJob, directories []string) error {
	host := recordOn(view, job.Volume, job.To)
	if node, _ := view.Node(job.To); node.Description.Level < swarm.ReplicaLevel {
		return fmt.Errorf("node %s runs an older build; run `gitswarm cluster upgrade`", hostname(view, job.To))
	}
	if host.Fault != "" && host.Node == job.Node { // the other replicas have lost their data too, and are restored next
		return nil
	}
	job.Node, job.directories = job.To, directories
	return cmp.Or(checkVolume(view, job.Volume, job.To), t.checkNoJobs(view, job.Volume, job.To))
}

// completeStaged adds the data of the replicas that share the copy and are not restored.
func (t *term) completeStaged(ctx context.Context, job *restoreJob) error {
	request := swarm.BackupRequest{Volume: job.Volume, ID: job.ID, Task: swarm.CompleteStaged, Directories: job.directories}
	if err := t.Nodes.ServeBackup(ctx, job.To, request); err != nil {
		return fmt.Errorf("add the data of the other replicas on %s: %w", hostname(t.Store.View(), job.To), err)
	}
	return nil
}

// replacedOnReadyNodes returns the copies whose users a restore has to stop.
func replacedOnReadyNodes(view *store.View, r swarm.Restore) []swarm.KeptVolume {
	return slices.DeleteFunc(ownership.ReplacedBy(r, view.CopiesOf(r.Volume)), func(v swarm.KeptVolume) bool { return !nodeReady(view, v.Node) })
}

// othersLost reports whether replicas that a restore does not cover still lack their data. The restored one
// may need them to become healthy, and their restores cannot begin until this one has ended.
func othersLost(view *store.View, r swarm.Restore) bool {
	return slices.ContainsFunc(view.CopiesOf(r.Volume), func(v swarm.KeptVolume) bool {
		return v.Current() && ownership.Remaining(r, v) != "" && (v.Fault != "" || !nodeReady(view, v.Node))
	})
}
