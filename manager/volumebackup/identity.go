package volumebackup

import (
	"crypto/rand"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A volume starts empty again after `volume release` or a failed restore. It keeps its name but
// gets a new identity (UID). The backups of each identity form a separate series.

// recordsOf returns the records of a volume on all nodes.
func recordsOf(view *store.View, id swarm.VolumeID) []swarm.KeptVolume {
	return slices.Concat(placement.VolumesNamed(view, id))
}

// recordOn returns the record of a volume on a node, or the zero value.
func recordOn(view *store.View, id swarm.VolumeID, node swarm.NodeID) swarm.KeptVolume {
	for _, v := range recordsOf(view, id) {
		if v.Node == node {
			return v
		}
	}
	return swarm.KeptVolume{}
}

// expiredBySlot applies the retention policy to the backups of each replica separately. A backup that
// holds the data of several replicas stays while one of them retains it.
func expiredBySlot(policy swarm.BackupPolicy, backups []swarm.Backup, records []swarm.KeptVolume, now time.Time) (expired []swarm.Backup) {
	bySlot := make(map[int][]swarm.Backup)
	retainedBy := make(map[string]int) // number of slots, by backup ID
	for _, b := range backups {
		for _, slot := range volumeslots.OfBackup(b, records).List() {
			bySlot[slot] = append(bySlot[slot], b)
			retainedBy[b.ID]++
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		for _, b := range expiredBySeries(policy, bySlot[slot], records, now) {
			if retainedBy[b.ID]--; retainedBy[b.ID] == 0 {
				expired = append(expired, b)
			}
		}
	}
	return expired
}

// expiredBySeries applies the retention policy to each series of backups separately. As a result,
// backups of a volume that started empty never evict the backups of its earlier data.
func expiredBySeries(policy swarm.BackupPolicy, backups []swarm.Backup, records []swarm.KeptVolume, now time.Time) []swarm.Backup {
	series := make(map[time.Time][]swarm.Backup)
	for _, b := range backups {
		created := b.Identity(records).Created.UTC()
		series[created] = append(series[created], b)
	}
	expired := make(map[string]bool)
	for _, members := range series {
		for _, b := range Expired(policy, members, now) {
			expired[b.ID] = true
		}
	}
	return slices.DeleteFunc(Expired(policy, backups, now), func(b swarm.Backup) bool { return b.Good() && !expired[b.ID] })
}

// stampRestore sets the stamps (UID and generation) that the volume gets when the restore ends.
// After a successful restore, the volume has the backup's UID and a generation higher than any
// known one.
func stampRestore(r *swarm.Restore, from swarm.Backup, records []swarm.KeptVolume) {
	r.After = from.Identity(records)
	if r.After.UID == "" {
		r.After.UID = newUID()
	}
	for _, v := range records {
		r.After.Generation = max(r.After.Generation, v.Stamp.Generation)
		if !v.Current() {
			continue
		}
		if v.Stamp.UID != r.After.UID {
			r.After.Replaces = v.Stamp.UID
		}
		if v.StampState == swarm.StampWritten {
			r.Before = v.Stamp
		}
	}
}

func newUID() string {
	var uid [8]byte
	_, _ = rand.Read(uid[:]) // never fails
	return hex.EncodeToString(uid[:])
}
