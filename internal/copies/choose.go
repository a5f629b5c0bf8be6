package copies

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file holds the choices that commands make when a user names no copy. A caller whose replicas
// have their own data narrows the list with OfSlots first.

// The reasons why there is no default.
var (
	ErrNoBackup = errors.New("no readable backup found; see `gitswarm backup ls`")
	ErrNoCopy   = errors.New("no usable copy or readable backup found; see `gitswarm backup ls`")
)

// recoveryWindow is the period after a volume starts empty during which a restore defaults to its earlier data.
const recoveryWindow = 24 * time.Hour

// Intact reports whether the volume has live data that can be used.
func (l List) Intact() bool {
	return slices.ContainsFunc(l, func(c Copy) bool { return c.Kind == Live && c.Usable() })
}

// Readable reports whether a copy is complete and can be read now. Unlike Usable, it accepts data of doubtful value.
func (c Copy) Readable() bool { return c.Reachable && c.Defect != Lost }

// ForRestore returns the copy that `volume restore` takes: ForBackup while the live data is intact, and otherwise
// the newest usable copy of any kind. Data that an empty start has replaced is lost too, so its window counts.
func (l List) ForRestore(now time.Time) (Copy, error) {
	if l.Intact() {
		backup, err := l.ForBackup(now)
		if window, exists := l.windowBeforeEmptyStart(backup, now); err == nil && exists {
			return window, nil
		}
		return backup, err
	}
	c, err := l.WithoutSeeds().Where(func(c Copy) bool { return c.Kind != Live && c.Defect == Intact }).beforeEmptyStart(now)
	if err == nil {
		return c, nil
	}
	if backup, none := l.ForBackup(now); none == nil { // one that failed its drill is better than nothing
		return backup, nil
	}
	if errors.Is(err, ErrNoBackup) {
		err = ErrNoCopy
	}
	return c, err
}

// ForBackup returns the backup that a restore or download takes. That is the newest readable one, unless
// the volume has started empty; see beforeEmptyStart.
func (l List) ForBackup(now time.Time) (Copy, error) {
	backups := l.OfKind(Backup).Where(func(c Copy) bool { return c.Defect == Intact || c.Defect == FailedDrill })
	slices.SortStableFunc(backups, func(a, b Copy) int { return cmp.Compare(b.ID, a.ID) }) // IDs rise even if the clock is set back
	return backups.beforeEmptyStart(now)
}

// beforeEmptyStart returns the newest reachable copy. If the volume started empty within recoveryWindow and
// has backups from before, it prefers the earlier data. After that window, the user must choose.
func (l List) beforeEmptyStart(now time.Time) (newest Copy, err error) {
	for {
		at := slices.IndexFunc(l, func(c Copy) bool { return c.Reachable })
		if at < 0 && newest.ID == "" {
			return newest, ErrNoBackup
		}
		if at < 0 {
			return newest, fmt.Errorf("%s was taken after the volume was recreated empty, and all earlier backups are on nodes that are down; "+
				"start those nodes, or pass %s", newest.Describe(), newest.argument())
		}
		newest = l[at]
		started := newest.Stamp.Created
		l = l.Where(func(c Copy) bool {
			return c.Taken.Before(started) || c.Kind != Backup && c.Stamp.Created.Before(started)
		})
		switch {
		case len(l.OfKind(Backup, Window)) == 0:
			return newest, nil
		case now.Sub(started) > recoveryWindow:
			return newest, fmt.Errorf("the volume was recreated empty on %s; pass %s to restore its data from before that date, or %s for its data since then",
				started.UTC().Format(time.DateOnly), l[0].argument(), newest.argument())
		}
		l = l.Where(func(c Copy) bool { return c.ID != newest.ID || c.Node != newest.Node }) // whatever the clocks say, the loop ends
	}
}

// ForUndo returns the copy that `volume undo` takes: of the data that was set aside, that which was most
// recently in use. It may be unreachable, because older data is no substitute. An empty copy never hides data.
func (l List) ForUndo() (Copy, bool) {
	aside := l.OfKind(Aside)
	lost := func(c Copy) bool { // unlike a retired standby copy of the live data
		return !slices.ContainsFunc(l, func(live Copy) bool { return live.Kind == Live && live.Usable() && sameGeneration(live.Stamp, c.Stamp) })
	}
	data := aside.Where(func(c Copy) bool { return c.Defect != Empty })
	return slices.Concat(data.Where(lost), data, aside).Newest()
}

// Named returns the copies with an ID. There are several if nodes have one each, and the node is not given.
func (l List) Named(id string, node swarm.NodeID) List {
	return l.Where(func(c Copy) bool { return c.ID == id && (node == "" || c.Node == node) })
}

// NewerThan returns the copies that have more recent data of the same replicas than c. Of the backups, it
// returns only the newest that is reachable and the newest that is not, and of the windows only the newest.
func (l List) NewerThan(c Copy) (newer List) {
	listed := make(map[bool]bool)
	for _, other := range l.WithoutSeeds().OfSlots(c.Slots) {
		switch {
		case other.ID == c.ID && other.Node == c.Node:
			return newer
		case other.Defect != Intact && other.Defect != FailedDrill && other.Defect != Rejected:
		case other.Kind == Backup && listed[other.Reachable], !other.Complete && !other.Taken.After(c.Taken):
		case other.Kind == Window && len(newer.OfKind(Window)) > 0:
		default:
			newer = append(newer, other)
			listed[other.Reachable] = listed[other.Reachable] || other.Kind == Backup
		}
	}
	return newer
}

// Describe names a copy in a sentence.
func (c Copy) Describe() string {
	if c.Kind == Backup {
		return "backup " + c.ID
	}
	return Describe(c.ID)
}

// File is the ID under which a restore records an uploaded file. No list has it.
const File = "file"

// Describe names a copy other than a backup in a sentence.
func Describe(id string) string {
	switch id {
	case string(Live):
		return "the live data"
	case string(Standby):
		return "the standby copy"
	case string(Moved):
		return "the copy that a move left"
	case string(Found):
		return "the files that were found"
	case File:
		return "an uploaded file"
	case Pending:
		return "the data that is still to be set aside"
	}
	if strings.HasPrefix(id, string(Seed)+"-") {
		return "the seed " + id
	}
	if IsWindow(id) {
		return "the continuous backup " + id
	}
	return "the data set aside as " + id
}

// argument returns what selects the copy in `volume restore`.
func (c Copy) argument() string {
	if c.Kind == Backup {
		return "--backup " + c.ID
	}
	return "the ID " + c.ID
}
