package operations

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// slowSwitch delays each switch to restored data. In virtual time it is otherwise instant, so no step can fall into it.
func (w *world) slowSwitch(delay string) {
	d, err := time.ParseDuration(delay)
	must(err)
	if c, simulated := w.cluster.(*simulatedCluster); simulated {
		c.switchDelay.Store(int64(d))
	}
}

// The volume store dates what a restore has replaced and the last change to a deleted volume by file times, which the kernel
// takes from the real clock. These methods give the virtual times, so that they compare with all other times as on a real node.

func (n *simulatedNode) SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error {
	if err := sleep.For(ctx, time.Duration(n.cluster.switchDelay.Load())); err != nil {
		return err
	}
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
		if c.Taken.After(time.Now()) {
			copies[i].Taken = n.cluster.clock.virtual(c.Taken)
		}
	}
	slices.SortStableFunc(copies, func(a, b swarm.AsideCopy) int { return b.Since.Compare(a.Since) })
}

// clockLog relates the clock of file times to virtual time.
type clockLog struct {
	mu    sync.Mutex
	ticks []struct{ real, virtual time.Time }
}

func (l *clockLog) note() {
	var now unix.Timespec
	must(unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticks = append(l.ticks, struct{ real, virtual time.Time }{time.Unix(now.Unix()), time.Now().UTC()})
}

func (l *clockLog) virtual(fileTime time.Time) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := sort.Search(len(l.ticks), func(i int) bool { return l.ticks[i].real.After(fileTime) })
	return l.ticks[max(0, next-1)].virtual
}
