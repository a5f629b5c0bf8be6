package copies

import "github.com/gitswarm/gitswarm/swarm"

// Diverged reports whether a backup was made by another copy of the cluster, at a time when this
// one had different data in the volume. Such a backup must not be taken for the volume's newest. The
// records are all those of the volume.
func Diverged(cluster swarm.Cluster, records []swarm.KeptVolume, backup swarm.Backup) bool {
	// The records say nothing about the time between the state backup and its restore.
	unrecorded := !backup.Began.Before(cluster.RestoredFrom) && backup.Began.Before(cluster.Epoch.Began())
	if backup.Epoch == cluster.Epoch || backup.Stamp.UID == "" || unrecorded {
		return false
	}
	diverged := false
	for _, v := range records {
		if !v.Current() || v.Stamp.UID == "" {
			continue
		}
		since := v.Stamp.Since
		if v.Stamp.Epoch > backup.Epoch { // later moves and restores do not change when the two parted
			since = v.Stamp.Epoch.Began()
		}
		if v.Stamp.Epoch == backup.Stamp.Epoch || !since.Before(backup.Began) {
			return false
		}
		diverged = true
	}
	return diverged
}
