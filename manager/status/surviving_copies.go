package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// StandbyCopy returns the standby copy of one node's copy of a volume, or nil if none is usable.
func (s Snapshot) StandbyCopy(v swarm.KeptVolume) *Copy { return s.standbyCopy(v) }

// NewestCopy returns the newest usable standby copy or backup of one node's copy of a volume, or nil.
func (s Snapshot) NewestCopy(v swarm.KeptVolume) *Copy {
	several := slices.ContainsFunc(s.Volumes, func(o swarm.KeptVolume) bool { return o.ID == v.ID && o.Current() && o.Node != v.Node })
	backup := s.backupCopy(s.backupsOf(v.ID), func(b swarm.Backup) bool { return s.usable(b) && (!several || b.From == v.Node) })
	if standby := s.standbyCopy(v); standby != nil && (backup == nil || standby.Complete || standby.Taken.After(backup.Taken)) {
		return standby
	}
	return backup
}
