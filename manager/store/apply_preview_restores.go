package store

import (
	"cmp"

	"github.com/gitswarm/gitswarm/swarm"
)

// A preview's stack can be removed in any phase of a restore into one of its volumes. The restored data must
// neither stay on the node nor reach the next preview of that name, which may be a fork's. So no restore begins
// or switches for a stack that is gone. A switch that has begun cannot be stopped, and the volume goes after it.

// outlivedPreview reports whether the stack of the preview that a restore fills is gone, or is a later one of that
// name. A volume that another stack has taken over is still in use.
func (ch *change) outlivedPreview(r swarm.Restore) bool {
	if r.Staging.Preview == "" {
		return false
	}
	owner, exists := ch.view().Stack(ch.view().VolumeOwner(r.Volume))
	replaced := owner.Name == r.Service.Stack() && cmp.Or(owner.LogKey, string(owner.Name)) != r.Staging.Preview
	return !exists || replaced
}

// awaitsSwitch reports whether the release of a preview's volume is left to releaseAfterSwitch. A node that
// deleted the volume now could put the restored data in its place afterwards.
func (ch *change) awaitsSwitch(id swarm.VolumeID) bool {
	r, _ := ch.view().Restoring(id)
	return r.Staging.Preview != "" && r.Phase == swarm.RestoreSwitching
}

// releaseAfterSwitch has the nodes delete the volume of a removed preview, whether or not its switch has succeeded.
func (ch *change) releaseAfterSwitch(r swarm.Restore) {
	for _, v := range ch.copiesOf(r.Volume) {
		if v.Asked {
			continue
		}
		if v.Node == r.To && r.After.UID != "" {
			v.Stamp = r.After // a node keeps files that are newer than their record
		}
		v.Orphan, v.Dropped = cmp.Or(v.Orphan, ch.now), cmp.Or(v.Dropped, ch.now)
		v.Aside, v.Fault = false, ""
		ch.writeVolume(v)
	}
}
