package operations

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// The volume store dates what a restore has replaced by the directory's ctime, which the kernel takes from the
// real clock. These methods give it the virtual time, so that it compares with all other times as on a real node.

func (n *simulatedNode) SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error {
	defer n.AsideCopies()
	return n.volumeStore.SwitchToStaged(ctx, id, restore, stamp)
}

func (n *simulatedNode) SwitchToAside(ctx context.Context, id swarm.VolumeID, restore, from string, stamp swarm.VolumeStamp) error {
	defer n.AsideCopies()
	return n.volumeStore.SwitchToAside(ctx, id, restore, from, stamp)
}

func (n *simulatedNode) AsideCopies() ([]swarm.AsideCopy, error) {
	copies, err := n.volumeStore.AsideCopies()
	n.useVirtualTime(copies)
	return copies, err
}

func (n *simulatedNode) ReportVolumes() (swarm.VolumeReport, error) {
	report, err := n.volumeStore.ReportVolumes()
	n.useVirtualTime(report.Aside)
	return report, err
}

func (n *simulatedNode) useVirtualTime(copies []swarm.AsideCopy) {
	for i, c := range copies {
		if c.Since.After(time.Now()) { // virtual time begins in 2000
			first, _ := n.setAside.LoadOrStore(string(c.Volume)+" "+c.ID, time.Now().UTC())
			copies[i].Since = first.(time.Time)
		}
	}
	slices.SortStableFunc(copies, func(a, b swarm.AsideCopy) int { return b.Since.Compare(a.Since) })
}
