package placement

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// blockInRehearsal keeps a trial restore from repeating the cron jobs of the original cluster,
// from writing to its network shares, and from reaching other hosts through the node's own network.
func blockInRehearsal(w *scheduler.Wanted, view *store.View, service swarm.Service, task swarm.Task) {
	scheduled := task.Run != nil && !task.Run.Due.IsZero()
	writesShare := slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountFilesystem && m.Filesystem != "tmpfs" && !m.ReadOnly
	})
	if !scheduled && !writesShare && !service.Task.HostNet {
		return
	}
	switch cluster, _ := view.Cluster(); {
	case !cluster.Rehearsal:
	case writesShare:
		w.Blocked = "this cluster is a rehearsal, and the service would write to a network share that the original cluster may be using"
	case scheduled:
		w.Blocked = "this cluster is a rehearsal, which does not run cron jobs"
	case cluster.Offline():
		w.Blocked = "this cluster is a rehearsal, and the host's network would let the service reach other hosts. To allow that, run `gitswarm cluster set --allow-outbound`"
	}
}

// blockUntilRecovered keeps a global service from creating an empty volume on a new node while a
// site recovery may still restore it. Other services are pinned to the lost node by the volume's
// record.
func blockUntilRecovered(w *scheduler.Wanted, view *store.View, id swarm.VolumeID) {
	if r, _ := view.Restoring(id); r.Phase == swarm.RestoreResuming {
		return // the data is back, and the restore waits for the service
	}
	for _, record := range view.StateBackups() {
		if slices.Contains(record.Recovering, id) || slices.Contains(record.Recovery.Unlisted, record.Target) {
			w.Blocked = "volume " + view.VolumeName(id).Shown() + " has not been restored yet. To see why, run `gitswarm cluster restore --follow`"
		}
	}
}

// unconfirmed explains why a restored cluster does not use one of the volumes yet, or returns "".
func unconfirmed(view *store.View, nodes []swarm.Node, volumes []swarm.KeptVolume) string {
	for _, v := range volumes {
		home := nodeIn(nodes, v.Node)
		if !home.Returned || home.AwaitsVolumeReport() {
			continue
		}
		cluster, _ := view.Cluster()
		if awaited, ok := v.Unconfirmed(home, nodes, cluster.Epoch); ok {
			return fmt.Sprintf("volume %s on %s may be outdated: %s has not connected since the restore. %s",
				view.VolumeName(v.ID).Shown(), hostnameIn(nodes, v.Node), hostnameIn(nodes, awaited.ID), startOrRemove(awaited.ID))
		}
	}
	return ""
}
