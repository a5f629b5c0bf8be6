package copies

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// correctTimes makes the times of data that was set aside agree with its lineage. They come from the clocks
// of nodes, and a node that was down sets its copy aside only when it returns.
func (l List) correctTimes() {
	for i := range l {
		c := &l[i]
		if c.Kind != Aside {
			continue
		}
		c.Taken = later(c.Taken, c.Stamp.Since)
		for j := range l { // it has no write from after a later generation took its place
			if next := l[j].Stamp; next.Supersedes(c.Stamp) {
				c.Taken = earlier(c.Taken, next.Since)
			}
		}
	}
	for i := range l {
		c := &l[i]
		stillInUse := func(other Copy) bool { return other.Kind == Live && sameGeneration(other.Stamp, c.Stamp) }
		if c.Kind != Aside || c.derived() || slices.ContainsFunc(l, stillInUse) {
			continue
		}
		for j := range l { // it has every write that was copied from it
			if l[j].derived() && sameGeneration(l[j].Stamp, c.Stamp) {
				c.Taken = later(c.Taken, l[j].Taken)
			}
		}
	}
}

// derived reports whether the copy was taken from a volume in use, and never served itself.
func (c Copy) derived() bool {
	return c.Kind == Backup || c.Kind == Window || c.Aside.Reason == swarm.AsideStandby
}

func sameGeneration(a, b swarm.VolumeStamp) bool {
	return a.UID != "" && a.UID == b.UID && a.Generation == b.Generation && a.Since.Equal(b.Since)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
