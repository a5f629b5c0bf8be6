package scheduler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// madeByReplica returns the volume that an earlier replica of the task's service makes and shares with it.
func (t *trial) madeByReplica(w *Wanted) []swarm.KeptVolume {
	if w.Together < 2 {
		return nil
	}
	for _, v := range t.volumes {
		if v.service == w.Service && slices.Contains(w.NewVolumes, v.ID) {
			return []swarm.KeptVolume{v.KeptVolume}
		}
	}
	return nil
}

// withRoomForAll makes the first of the replicas that share a new volume prefer a node that has room for all of them.
func (t *trial) withRoomForAll(w *Wanted) *Wanted {
	reserves := w.Reservations.NanoCPUs > 0 || w.Reservations.Memory > 0
	if w.Together < 2 || !reserves || w.Home != "" || t.near[w.Near] != "" || len(t.made(w)) > 0 {
		return w
	}
	all, first := *w, *w
	all.Reservations.NanoCPUs *= int64(w.Together)
	all.Reservations.Memory *= int64(w.Together)
	if r := t.cluster.search(&all, t).next(); r != nil {
		first.Home = r.node.ID
	}
	return &first
}
