package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeAwaitsRestore = define(Definition{
	Code: "volume-awaits-restore", Kind: "DOWN", Severity: Critical,
	Meaning: "A volume has no data, but a copy of it exists, so its services do not start.",
	Remedy:  "Run `gitswarm volume restore`, or `gitswarm volume abandon` to start with an empty volume.",
})

// awaited is a volume whose services are held until it is restored or abandoned. See copies.List.Awaiting.
type awaited struct {
	id     swarm.VolumeID
	slots  swarm.SlotSet // empty if no replica has data
	copies copies.List   // that hold them
}

// awaitedVolumes returns the volumes that a stack cannot start on, including those of a rollout that waits.
func (s Snapshot) awaitedVolumes(r swarm.StackRecord) (all []awaited) {
	revision := Target(r)
	if r.Rollout.Phase == swarm.PhaseWaiting {
		revision = r.Accepted
	}
	content, _ := s.ContentOf(revision)
	if content == nil || r.Preview != nil || r.Leaves() {
		return nil
	}
	for _, service := range content.Services {
		for _, id := range namedVolumes(r.Name, service, false) {
			listed := slices.ContainsFunc(all, func(a awaited) bool { return a.id == id })
			if listed || !ownership.Owns(content, id) {
				continue
			}
			if a := s.awaitedBy(r, service, id); len(a.copies) > 0 {
				all = append(all, a)
			}
		}
	}
	return all
}

// awaitedBy returns what holds the replicas of one service.
func (s Snapshot) awaitedBy(r swarm.StackRecord, service swarm.Service, id swarm.VolumeID) (a awaited) {
	replicas, _ := r.ReplicasOf(&service)
	hasSlots := service.Mode == swarm.Replicated && service.Schedule.Line == ""
	switch recorded := volumeslots.Recorded(s.recordsOf(id)); {
	case !hasSlots && !s.hasLiveData(id):
		return s.awaiting(id, "")
	case !hasSlots, replicas == 0, recorded == "" && s.hasLiveData(id):
	default:
		if slots := volumeslots.Wanted(r, service, s.Tasks[r.Name]).Without(recorded); slots != "" {
			a = s.awaiting(id, slots)
		}
	}
	if !s.hasLiveData(id) {
		a.slots = ""
	}
	return a
}

func (s Snapshot) hasLiveData(id swarm.VolumeID) bool {
	return slices.ContainsFunc(s.recordsOf(id), swarm.KeptVolume.Current)
}

// awaiting returns those of the slots that are held. Without slots, it judges the volume as a whole.
func (s Snapshot) awaiting(id swarm.VolumeID, slots swarm.SlotSet) awaited {
	state := s.dataState(id, s.backupsOf(id))
	list, a := copies.Of(id, state), awaited{id: id}
	if slots == "" {
		a.copies = list.Awaiting(0, state)
	}
	for _, slot := range slots.List() {
		if own := list.Awaiting(slot, state); len(own) > 0 {
			a.slots, a.copies = a.slots.With(slot), append(a.copies, own...)
		}
	}
	return a
}

// awaitedVolume is awaitedVolumes for one volume, which need not belong to a stack yet.
func (s Snapshot) awaitedVolume(id swarm.VolumeID) awaited {
	owner, _ := s.Record(s.owner(id))
	for _, a := range s.awaitedVolumes(owner) {
		if a.id == id {
			return a
		}
	}
	if s.hasLiveData(id) {
		return awaited{}
	}
	return s.awaiting(id, "")
}

// AwaitsRestore reports whether copies keep replicas from starting with an empty volume, and which replicas.
// There are no slots if that holds for all.
func (s Snapshot) AwaitsRestore(id swarm.VolumeID) (swarm.SlotSet, bool) {
	a := s.awaitedVolume(id)
	return a.slots, len(a.copies) > 0
}

// awaitedVolumeProblems reports the volumes that hold their services.
func (s Snapshot) awaitedVolumeProblems() (found []Problem) {
	for _, r := range s.examinedWithBorrowers() {
		if r.IsStopped() {
			continue
		}
		for _, a := range s.awaitedVolumes(r) {
			name := s.shown(a.id)
			_, restoring := ownership.Restoring(s.Restores, a.id)
			if restoring || slices.ContainsFunc(found, func(p Problem) bool { return p.Subject == name }) {
				continue
			}
			text := "has no data, but a copy exists, so its services do not start empty"
			if a.slots != "" {
				text = fmt.Sprintf("has no data for %s, but a copy exists, so none is started empty", volumeslots.Describe(a.slots))
			}
			options := append(s.awaitedOptions(a), newOption("release", "Start with an EMPTY volume; the copies are kept", commandOnly("gitswarm volume abandon "+name)))
			problem := Problem{Code: codeAwaitsRestore, Stack: r.Name, Subject: name, Text: text, Advice: &Advice{options}}
			problem.Action = cmp.Or(options[0].Action, inspectVolume(name))
			found = append(found, problem)
		}
	}
	return found
}

// awaitedOptions offers the default restore if it takes one of the awaited copies, and otherwise names them.
func (s Snapshot) awaitedOptions(a awaited) []Option {
	c, err := s.copiesOf(a.id).OfSlots(a.slots).ForRestore(s.Now)
	if err != nil || len(a.copies.Named(c.ID, c.Node)) == 0 {
		return s.restoreOptions(a.copies, swarm.KeptVolume{ID: a.id, Slots: a.slots})
	}
	text := "Restore " + s.describeCopy(c)
	if len(a.copies.NewestOfEachSlot()) > 1 {
		text = "Restore each replica from its newest copy"
	}
	return []Option{newOption("restore", text, commandOnly("gitswarm volume restore "+s.shown(a.id)))}
}

// awaitedCause returns the ID of the problem about a volume that holds a service, or "". Until the first
// rollout of a stack begins, each of its volumes holds all services.
func (s Snapshot) awaitedCause(r swarm.StackRecord, mounted []swarm.VolumeID) string {
	for _, a := range s.awaitedVolumes(r) {
		if slices.Contains(mounted, a.id) || r.Healthy.Content == "" && r.Rollout.Phase == swarm.PhaseWaiting {
			return problemID(codeAwaitsRestore, s.shown(a.id))
		}
	}
	return ""
}
