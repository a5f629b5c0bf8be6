package copies

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// IsWindow reports whether an ID has the form of a recovery window's.
func IsWindow(id string) bool { return strings.HasPrefix(id, string(Window)+"-") }

// windows returns the recovery windows that cover a period.
func (s State) windows(volume swarm.VolumeID) (list List) {
	for _, w := range s.Windows {
		_, until, covers := w.Period()
		if w.Volume != volume || !covers {
			continue
		}
		last := swarm.Backup{Began: until, Stamp: w.Stamp, Epoch: w.Epoch, Offsite: swarm.OffsiteCopy{Target: w.Target}}
		c := Copy{
			Volume: volume, ID: w.ID, Kind: Window, Target: w.Target, Stamp: w.Stamp, Slots: volumeslots.OfBackup(last, s.Records),
			Taken: until, Size: w.Size, Verified: !w.Drill.Ended.IsZero() && !w.Drill.Failed(), Window: w,
			Reachable: slices.ContainsFunc(s.Targets, func(t swarm.BackupTarget) bool { return t.Name == w.Target }),
		}
		switch {
		case s.forked(last):
			c.Defect = Forked
		case w.Damage != "":
			c.Defect, c.Verified = Damaged, false
		case w.Drill.Failed():
			c.Defect = FailedDrill
		}
		list = append(list, c)
	}
	return list
}

// windowBeforeEmptyStart returns the newest window that continues a backup, if the volume has recently started
// empty since that backup.
func (l List) windowBeforeEmptyStart(backup Copy, now time.Time) (Copy, bool) {
	startedEmpty := slices.ContainsFunc(l.OfKind(Live), func(live Copy) bool {
		return live.Stamp.Created.After(backup.Taken) && now.Sub(live.Stamp.Created) <= recoveryWindow
	})
	return l.OfKind(Window).Usable().Where(func(c Copy) bool {
		return startedEmpty && c.Stamp.UID == backup.Stamp.UID && c.Taken.After(backup.Taken)
	}).Newest()
}

// At returns the window that covers a moment of the database's clock. With beforeChange, the moment is one of
// the cluster's clock, and the newest backup that had ended by then will do if no window covers it.
func (l List) At(point time.Time, beforeChange bool) (Copy, error) {
	covering := l.OfKind(Window).Where(func(c Copy) bool {
		at := point
		if beforeChange {
			at = c.Window.DatabaseTime(point)
		}
		_, covers := c.Window.BaseFor(at)
		return covers && c.Reachable && !l.forkedBy(c, point)
	})
	if len(covering) > 0 {
		return slices.MinFunc(covering, l.compareLineage), nil
	}
	earlier := l.OfKind(Backup).Where(func(c Copy) bool {
		return c.Reachable && (c.Defect == Intact || c.Defect == FailedDrill) && !c.Backup.Ended.After(point)
	})
	backup, found := earlier.Newest()
	if found && beforeChange {
		return backup, nil
	}
	nearest := "No backup had ended by then; see `gitswarm backup ls`"
	if found {
		nearest = fmt.Sprintf("The nearest backup before it is from %s; to restore that, pass its ID: %s", showTime(backup.Taken), backup.ID)
	}
	return Copy{}, fmt.Errorf("no recovery window covers %s.\n%s.\n%s", showTime(point), l.describePeriods(), nearest)
}

// forkedBy reports whether another copy of the cluster wrote what a window has for a moment. What it has from
// before this cluster replaced that data is the history of both.
func (l List) forkedBy(window Copy, point time.Time) bool {
	return window.Defect == Forked && slices.ContainsFunc(l, func(c Copy) bool {
		return c.Defect != Forked && c.Stamp.Epoch != window.Stamp.Epoch && c.Stamp.NewerThan(window.Stamp) && !c.Stamp.Since.After(point)
	})
}

// compareLineage orders windows that cover the same moment. The first is of the data that was live then: the
// volume's own and not that of another cluster's volume with its name, and of that the latest generation.
func (l List) compareLineage(a, b Copy) int {
	rank := func(c Copy) (rank int) {
		if !slices.ContainsFunc(l, func(live Copy) bool { return live.Kind == Live && live.Stamp.UID == c.Stamp.UID }) {
			rank += 2
		}
		if c.Defect == Forked {
			rank++
		}
		return rank
	}
	return cmp.Or(rank(a)-rank(b), b.Stamp.Since.Compare(a.Stamp.Since), cmp.Compare(a.Defect, b.Defect)) // Intact sorts first
}

func (l List) describePeriods() string {
	var periods []string
	for _, c := range slices.Backward(l.OfKind(Window)) {
		from, until, _ := c.Window.Period()
		period := showTime(from.Add(time.Second-1)) + " to " + showTime(until) // rounded inwards, so that both ends work
		if c.Defect == Forked {
			period += " (continued by another copy of this cluster)"
		}
		periods = append(periods, period)
	}
	if len(periods) == 0 {
		return "The volume has none; PostgreSQL gets one with `continuous: true` in x-gitswarm.backup"
	}
	return "The windows cover " + strings.Join(periods, ", ")
}

func showTime(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }
