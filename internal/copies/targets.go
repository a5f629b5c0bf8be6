package copies

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// OnTarget reports whether a backup target has a complete copy of a backup.
func OnTarget(b swarm.Backup, target string) bool {
	return b.Offsite.Stored() && b.Offsite.Target == target || b.Second.Stored() && b.Second.Target == target
}

// ReadableWithout reports whether a copy can still be read if some backup targets cannot.
func (s State) ReadableWithout(c Copy, targets ...string) bool {
	_, up := s.node(c.Node)
	return c.Readable() && (up || slices.ContainsFunc(s.Targets, func(t swarm.BackupTarget) bool {
		return (c.Target == t.Name || OnTarget(c.Backup, t.Name)) && !slices.Contains(targets, t.Name)
	}))
}

// NewestOfEachSlot returns the copies that have the newest data of at least one replica.
func (l List) NewestOfEachSlot() (newest List) {
	var covered swarm.SlotSet
	for _, c := range l {
		if c.Slots == "" {
			return append(newest, c)
		}
		if c.Slots.Without(covered) != "" {
			newest, covered = append(newest, c), covered.With(c.Slots.List()...)
		}
	}
	return newest
}
