package recovery

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// parts splits a volume whose replicas have data of their own into what one restore each brings back: a
// copy, or those of its directories that have the same newest backup.
func (in Input) parts(v Facts) (parts []Facts) {
	type key struct {
		node   swarm.NodeID
		backup string
	}
	var keys []key
	slots := make(map[key]swarm.SlotSet)
	for _, slot := range volumeslots.Recorded(v.Records).List() {
		own := v.only(swarm.NewSlotSet(slot))
		k := key{node: own.Records[0].Node}
		if v.BySlot {
			k.backup = in.newestBackup(own).ID
		}
		if slots[k] == "" {
			keys = append(keys, k)
		}
		slots[k] = slots[k].With(slot)
	}
	if len(keys) < 2 || v.PerNode {
		return []Facts{v}
	}
	for _, k := range keys {
		parts = append(parts, v.only(slots[k]))
	}
	return parts
}

// only returns the facts about some of a volume's replicas.
func (v Facts) only(slots swarm.SlotSet) Facts {
	v.slots, v.Mounted = slots, v.Mounted && v.Wanted.Overlaps(slots)
	v.Backups = volumeslots.Backups(v.Backups, slices.Concat(v.Records, v.Former), slots)
	v.Restores = slices.DeleteFunc(slices.Clone(v.Restores), func(r swarm.Restore) bool { return r.Slots != "" && !r.Slots.Overlaps(slots) })
	v.Former = slices.Clone(v.Former)
	for _, record := range v.Records {
		if !record.Slots.Overlaps(slots) { // so that its files do not count as unrecorded
			v.Former = append(v.Former, record)
		}
	}
	v.Records = slices.DeleteFunc(slices.Clone(v.Records), func(r swarm.KeptVolume) bool { return !r.Slots.Overlaps(slots) })
	return v
}

// selector returns the arguments by which a command selects the copy of the facts' replicas.
func (v Facts) selector() string {
	if v.slots == "" {
		return v.shown()
	}
	return v.shown() + " --node " + string(v.Records[0].Node)
}
