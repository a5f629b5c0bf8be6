package store

import (
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/swarm"
)

const tableWindows = "windows"

// Windows returns the recovery windows of all volumes, sorted by volume and then oldest first.
func (v *View) Windows() []continuous.Window {
	return list[continuous.Window](v.txn, tableWindows, byID)
}

// WindowsOf returns the recovery windows of a volume, oldest first.
func (v *View) WindowsOf(volume swarm.VolumeID) []continuous.Window {
	return list[continuous.Window](v.txn, tableWindows, byIDPrefix, backupKey(volume, ""))
}

// Window returns a recovery window.
func (v *View) Window(volume swarm.VolumeID, id string) (continuous.Window, bool) {
	return get[continuous.Window](v.txn, tableWindows, backupKey(volume, id))
}

// putWindow creates a record, or replaces the one that has the same Version. A writer therefore neither
// undoes a concurrent change nor brings back a record that was dropped.
func (ch *change) putWindow(w continuous.Window) error {
	if w.Volume == "" || w.ID == "" {
		return errors.New("put recovery window: volume and id are required")
	}
	old, _ := ch.view().Window(w.Volume, w.ID)
	if old.Version != w.Version {
		return fmt.Errorf("put recovery window %s of volume %s: %w", w.ID, w.Volume, ErrStale)
	}
	w.Version++
	put(ch.txn, tableWindows, w)
	ch.markOwner(w.Volume)
	_, _, wasUsable := old.Period()
	_, _, usable := w.Period()
	switch {
	case usable && !wasUsable && w.Ending == continuous.Open:
		ch.windowEvent(w, "has begun on target "+w.Target)
	case w.Ending == continuous.Gap && old.Ending != w.Ending:
		ch.windowEvent(w, "has ended with a gap: "+w.Problem)
	case w.Damage != old.Damage && w.Damage != "":
		ch.windowEvent(w, "is damaged: "+w.Damage)
	}
	switch drilled := w.Drill.Ended.After(old.Drill.Ended); {
	case drilled && w.Drill.Failed():
		ch.windowEvent(w, "failed a restore drill: "+w.Drill.Problem)
	case drilled:
		ch.windowEvent(w, "passed a restore drill")
	}
	return nil
}

// dropWindow removes a record. While the server has a slot for the window, an empty record stays, which
// has the leader drop that slot.
func (ch *change) dropWindow(ref continuous.Window) {
	w, ok := ch.view().Window(ref.Volume, ref.ID)
	if !ok {
		return
	}
	remove(ch.txn, tableWindows, w)
	if w.Slot {
		w.Bases, w.Size, w.Problem, w.Damage, w.Drill = nil, 0, "", "", swarm.Drill{}
		w.Ending, w.Ended, w.Version = continuous.Replaced, ch.now, w.Version+1
		put(ch.txn, tableWindows, w)
	}
	ch.markOwner(w.Volume)
	if ch.by != "" {
		ch.windowEvent(w, "was removed"+ch.byWhom())
	}
}

// forgetWindowsOn drops the records of the windows on a target.
func (ch *change) forgetWindowsOn(target string) {
	for _, w := range ch.view().Windows() {
		if w.Target == target {
			ch.dropWindow(w)
		}
	}
}

func (ch *change) windowEvent(w continuous.Window, what string) {
	text := fmt.Sprintf("recovery window %s of volume %s %s", w.ID, ch.shown(w.Volume), what)
	ch.event(swarm.Event{Kind: "backup", Stack: ch.view().VolumeOwner(w.Volume), Text: text})
}
