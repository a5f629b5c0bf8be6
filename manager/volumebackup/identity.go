package volumebackup

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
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

// recoveryWindow is the period after a volume starts empty during which a restore defaults to a
// backup of the earlier data. As in any restore, the volume's current contents are set aside.
const recoveryWindow = 24 * time.Hour

// defaultBackup returns the backup to restore when the user names none. Normally that is the newest
// readable backup. If the volume started empty within recoveryWindow, a backup of its earlier data
// is preferred. After that window, the user must choose between the earlier and the later data.
func defaultBackup(backups []swarm.Backup, records []swarm.KeptVolume, readable func(swarm.Backup) bool, now time.Time) (swarm.Backup, error) {
	good := slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool { return !b.Good() })
	slices.Reverse(good)
	var newest swarm.Backup
	for {
		at := slices.IndexFunc(good, readable)
		if at < 0 && newest.ID == "" {
			return newest, errNoBackup
		}
		if at < 0 {
			return newest, fmt.Errorf("backup %s was taken after the volume was recreated empty, and all earlier backups are on nodes that are down; start those nodes, or pass --backup %[1]s", newest.ID)
		}
		newest = good[at]
		started := newest.Identity(records).Created
		good = slices.DeleteFunc(good, func(b swarm.Backup) bool { return !b.Began.Before(started) })
		switch {
		case len(good) == 0:
			return newest, nil
		case now.Sub(started) > recoveryWindow:
			return newest, fmt.Errorf("the volume was recreated empty on %s; pass --backup %s to restore its data from before that date, or --backup %s for its data since then",
				started.UTC().Format(time.DateOnly), good[0].ID, newest.ID)
		}
	}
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
