package store

import (
	"errors"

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

func (ch *change) putWindow(w continuous.Window) error {
	if w.Volume == "" || w.ID == "" {
		return errors.New("put recovery window: volume and id are required")
	}
	put(ch.txn, tableWindows, w)
	return nil
}

func (ch *change) dropWindow(ref continuous.Window) {
	if w, ok := get[continuous.Window](ch.txn, tableWindows, backupKey(ref.Volume, ref.ID)); ok {
		remove(ch.txn, tableWindows, w)
	}
}
