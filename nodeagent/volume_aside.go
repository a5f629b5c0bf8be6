package nodeagent

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/codec"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// undoer is a Runtime that can bring back the data that it has set aside.
type undoer interface {
	AsideCopies() ([]swarm.AsideCopy, error)
	SwitchToAside(ctx context.Context, id swarm.VolumeID, restore, from string, stamp swarm.VolumeStamp) error
	FreeAside(needed func(swarm.AsideCopy) bool) ([]swarm.AsideCopy, error)
}

var _ undoer = (*runtime.Runtime)(nil)

var errNoUndo = errors.New("the node's runtime cannot bring back data that it has set aside")

// expireAside deletes the data that was set aside a day ago, and more if the disk is short.
func (a *Agent) expireAside() {
	if volumes, can := a.config.Runtime.(retirer); can {
		if err := volumes.ForgetRetired(time.Now().Add(-swarm.SetAsideFor)); err != nil {
			a.log.Error("failed to remove the data of deleted volumes", "err", err)
		}
	}
	volumes, can := a.config.Runtime.(undoer)
	if !can {
		return
	}
	deleted, err := volumes.FreeAside(a.mayPutBack)
	for _, c := range deleted {
		a.log.Warn("deleted data that was set aside, because the disk is almost full", "volume", c.Volume, "set_aside", c.Since)
	}
	if err != nil {
		a.log.Error("failed to free the space of data that was set aside", "err", err)
	}
}

// mayPutBack reports whether a copy may belong to an unfinished in-place restore, during which its
// volume has no stamp.
func (a *Agent) mayPutBack(c swarm.AsideCopy) bool {
	stamped := func(v swarm.AssignedVolume) bool { return v.ID == c.Volume && v.Stamp.UID != "" }
	return c.Reason == swarm.AsideReplaced && !slices.ContainsFunc(a.assignedStamps(), stamped)
}

// listAside writes the copies of a volume that are set aside.
func (a *Agent) listAside(id swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	volumes, can := a.config.Runtime.(undoer)
	if !can {
		return "", errNoUndo
	}
	copies, err := volumes.AsideCopies()
	if err != nil {
		return "", err
	}
	data, err := codec.Encode(slices.DeleteFunc(copies, func(c swarm.AsideCopy) bool { return c.Volume != id }))
	if err == nil {
		_, err = to.Write(data)
	}
	return codec.DigestBytes(data), err
}
