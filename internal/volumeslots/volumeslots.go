// Package volumeslots relates the replicas of a service to the copies of its volume and to their
// backups. It is pure, and it does not assign slots to copies: package placement does.
package volumeslots

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// OfBackup returns the replicas whose data a backup holds. A backup by an older build belongs to the copy
// that it was taken from, and to the first replica if that copy is unknown.
func OfBackup(b swarm.Backup, records []swarm.KeptVolume) swarm.SlotSet {
	if b.Slots != "" {
		return b.Slots
	}
	var slots swarm.SlotSet
	for _, v := range records {
		same := v.Stamp.UID == b.Stamp.UID
		if b.Stamp.UID == "" {
			same = v.Node == b.From
		}
		if v.ID == b.Volume && same {
			slots = slots.With(v.Slots.List()...)
		}
	}
	if !b.Files { // the lowest replica ran the command
		slots = swarm.NewSlotSet(slots.First())
	}
	return cmp.Or(slots, "1")
}

// Backups returns the backups that hold data of any of the slots, or all of them if there are no slots.
func Backups(backups []swarm.Backup, records []swarm.KeptVolume, slots swarm.SlotSet) []swarm.Backup {
	return slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool { return slots != "" && !OfBackup(b, records).Overlaps(slots) })
}

// Recorded returns the slots that have a current copy.
func Recorded(records []swarm.KeptVolume) (slots swarm.SlotSet) {
	for _, v := range records {
		if v.Current() {
			slots = slots.With(v.Slots.List()...)
		}
	}
	return slots
}

// Wanted returns the slots that a service fills when its stack runs. A service without replicas counts
// as having one, because its data stays protected.
func Wanted(stack swarm.StackRecord, service swarm.Service, tasks []swarm.Task) swarm.SlotSet {
	if service.Mode.Job() || service.Schedule.Line != "" {
		return "1"
	}
	replicas, _ := stack.ReplicasOf(&service)
	id := swarm.NewServiceID(stack.Name, service.Name)
	var slots []int
	for i := range tasks {
		if t := &tasks[i]; t.Service == id && runs(t) && !slices.Contains(slots, t.Slot) {
			slots = append(slots, t.Slot)
		}
	}
	for slot := 1; len(slots) < max(replicas, 1); slot++ {
		if !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	return swarm.NewSlotSet(slots...)
}

func runs(t *swarm.Task) bool {
	return t.Run == nil && t.Status.State.Live() && t.Desired <= swarm.DesiredRun
}

// Directories returns the top-level directories of a volume that belong to the given slots alone. It
// returns nil unless each of the services' mounts of the volume is in such a directory, as with
// `name: data-{{.Task.Slot}}`.
func Directories(id swarm.VolumeID, stack swarm.StackName, services []swarm.Service, slots swarm.SlotSet) (names []string) {
	const placeholder = "{{.Task.Slot}}"
	for _, service := range services {
		for _, m := range service.Task.Mounts {
			if m.Kind != swarm.MountVolume || swarm.NewVolumeID(stack, m.Source) != id {
				continue
			}
			top, _, _ := strings.Cut(m.Subpath, "/")
			if n := strings.Count(top, placeholder); n == 0 || n != strings.Count(top, "{{") {
				return nil
			}
			for _, slot := range slots.List() {
				names = append(names, strings.ReplaceAll(top, placeholder, strconv.Itoa(slot)))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// A Part is the data that one backup covers.
type Part struct {
	Slots swarm.SlotSet // empty if the volume's copies have no slots
	Node  swarm.NodeID  // likewise
}

// Parts returns the parts of one of its stack's own volumes that a service backs up, by ascending slot.
// Each copy in use is one. A dump covers only its replica's directory, so each of those is a part too.
// There is always at least one part.
func Parts(records []swarm.KeptVolume, stack swarm.StackRecord, service swarm.Service, tasks []swarm.Task) (parts []Part) {
	id, serviceID := swarm.NewVolumeID(stack.Name, service.Backup.Volume), swarm.NewServiceID(stack.Name, service.Name)
	mounts := func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && swarm.NewVolumeID(stack.Name, m.Source) == id
	}
	if service.Mode.PerNode() || !slices.ContainsFunc(service.Task.Mounts, mounts) {
		return []Part{{}}
	}
	bySlot := service.Backup.Dumps() && Directories(id, stack.Name, []swarm.Service{service}, "1") != nil
	for _, slot := range Wanted(stack, service, tasks).List() {
		var part Part
		for _, v := range records { // an older release may have left one slot with two copies
			uses := func(t swarm.Task) bool {
				return t.Service == serviceID && t.Slot == slot && t.Node == v.Node && runs(&t)
			}
			if v.Current() && v.Slots.Has(slot) && (part.Node == "" || slices.ContainsFunc(tasks, uses)) {
				part = Part{v.Slots, v.Node}
			}
		}
		if bySlot {
			part.Slots = swarm.NewSlotSet(slot)
		}
		if part.Node != "" && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 {
		return []Part{{}}
	}
	return parts
}

// Describe returns "replica 2" or "replicas 1-3".
func Describe(slots swarm.SlotSet) string {
	if len(slots.List()) == 1 {
		return "replica " + string(slots)
	}
	return "replicas " + string(slots)
}

// LastUnslotted returns the newest backup by an older build, or the zero value. Such a build backed up
// only one copy, so the schedule of the others begins there, and an upgrade makes none of them due.
func LastUnslotted(backups []swarm.Backup) swarm.Backup {
	for _, b := range slices.Backward(backups) {
		if b.Slots == "" {
			return b
		}
	}
	return swarm.Backup{}
}
