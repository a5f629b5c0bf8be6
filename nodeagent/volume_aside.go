package nodeagent

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// expireAside deletes the data that was set aside a day ago, and more if the disk is short.
func (a *Agent) expireAside() {
	if err := a.runtime.ForgetRetired(time.Now().Add(-swarm.SetAsideFor)); err != nil {
		a.log.Error("failed to remove the data of deleted volumes", "err", err)
	}
	a.freeSeeds(0)
	deleted, err := a.runtime.FreeAside(a.mayPutBack)
	for _, c := range deleted {
		a.log.Warn("deleted data that was set aside, because the disk is almost full", "volume", c.Volume, "set_aside", c.Since)
	}
	if err != nil {
		a.log.Error("failed to free the space of data that was set aside", "err", err)
	}
}

// freeSeeds deletes seeds until the disk has room for the given number of incoming bytes, and reports whether it
// deleted any. They go before anything else, because production does not need them.
func (a *Agent) freeSeeds(incoming int64) bool {
	deleted, err := a.runtime.FreeSeeds(incoming)
	for _, c := range deleted {
		a.log.Warn("deleted a seed, because the disk is low on space", "volume", c.Volume, "seed", c.ID, "bytes", c.Size)
		poke(a.stamps.changed)
	}
	if err != nil {
		a.log.Error("failed to free the space of seeds", "err", err)
	}
	return len(deleted) > 0
}

// measureAside adds sizes to the report until ctx is done. That reads whole trees, so a scan cannot do it.
// Each copy changes the report once.
func (a *Agent) measureAside(ctx context.Context) {
	for a.runtime.aside != nil && sleep.For(ctx, volumeScanInterval) == nil {
		report := a.stamps.report.Load()
		if report == nil || !slices.ContainsFunc(report.Aside, func(c swarm.AsideCopy) bool { return c.Size == 0 }) {
			continue
		}
		if err := a.runtime.aside.MeasureAside(ctx); err != nil && ctx.Err() == nil {
			a.log.Warn("failed to measure data that was set aside", "err", err)
		}
		poke(a.stamps.changed)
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
	copies, err := a.runtime.AsideCopies()
	if err != nil {
		return "", err
	}
	data, err := codec.Encode(slices.DeleteFunc(copies, func(c swarm.AsideCopy) bool { return c.Volume != id }))
	if err == nil {
		_, err = to.Write(data)
	}
	return codec.DigestBytes(data), err
}
