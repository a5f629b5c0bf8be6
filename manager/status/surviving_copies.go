package status

import "github.com/gitswarm/gitswarm/swarm"

// StandbyCopy returns the standby copy of one node's copy of a volume, or nil if none is usable.
func (s Snapshot) StandbyCopy(v swarm.KeptVolume) *Copy { return s.standbyCopy(v) }

// NewestCopy returns the newest usable standby copy or backup of one node's copy of a volume, or nil.
func (s Snapshot) NewestCopy(v swarm.KeptVolume) *Copy {
	return newerCopy(s.standbyCopy(v), s.backupCopy(s.backupsOfSlots(v.ID, v.Slots), s.usable))
}

// newerCopy returns the copy that has more writes. Either may be nil.
func newerCopy(standby, backup *Copy) *Copy {
	if standby != nil && (backup == nil || standby.Complete || standby.Taken.After(backup.Taken)) {
		return standby
	}
	return backup
}
