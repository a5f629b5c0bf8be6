package dispatcher

import (
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// claimIndex looks up the claims of all stacks. It reads them on first use, because few stacks need them.
type claimIndex struct {
	view      *store.View
	abandoned map[hostdir.Directory]int64
}

// on returns the Startup.Claimed of a task with the given mounts.
func (x *claimIndex) on(node swarm.NodeID, mounts []swarm.Mount) (claimed map[string]int64) {
	for _, mount := range mounts {
		if at, found := x.load()[hostdir.Directory{Node: node, Path: hostdir.Path(mount)}]; found {
			if claimed == nil {
				claimed = make(map[string]int64)
			}
			claimed[mount.Target] = at
		}
	}
	return claimed
}

func (x *claimIndex) load() map[hostdir.Directory]int64 {
	if x.abandoned != nil {
		return x.abandoned
	}
	x.abandoned = make(map[hostdir.Directory]int64)
	for _, claim := range x.view.HostDirectories() {
		at := x.abandoned[claim.Directory()]
		if !claim.Abandoned.IsZero() {
			at = max(at, claim.Abandoned.UnixNano())
		}
		x.abandoned[claim.Directory()] = at
	}
	return x.abandoned
}
