// Package unwritten tells whether anything has written to a volume since it was filled. A volume is a
// directory whose files are in _data.
//
// New, changed and deleted files and symbolic links count as writes. Owners, modes, directories, sockets,
// FIFOs and pid files do not, because entrypoints and servers change those without storing anything. The
// package compares sizes and modification times, and never reads a file's content.
package unwritten

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/locker"
)

const (
	dataDir  = "_data"
	markFile = "unwritten"
)

// locks is held, by volume directory, while a mark is compared or changed.
var locks locker.Locker

func lock(volumeDir string) (unlock func()) {
	locks.Lock(volumeDir)
	return func() { _ = locks.Unlock(volumeDir) } // fails only for a name that is not locked
}

// Mark records that what a volume holds now is not data. The mark is not synced: a volume that loses it
// counts as written, which is safe.
func Mark(volumeDir string) error {
	defer lock(volumeDir)()
	files, err := list(filepath.Join(volumeDir, dataDir))
	if err == nil {
		err = files.save(filepath.Join(volumeDir, markFile))
	}
	if err != nil {
		return fmt.Errorf("mark %s as unwritten: %w", volumeDir, err)
	}
	return nil
}

// Is reports whether a volume is marked and still holds only what it held then. A volume that cannot be read
// counts as written. Once a volume is seen written, it stays so.
func Is(volumeDir string) bool {
	defer lock(volumeDir)()
	marked, err := load(filepath.Join(volumeDir, markFile))
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	if err == nil && marked.describes(filepath.Join(volumeDir, dataDir)) {
		return true
	}
	unmark(volumeDir)
	return false
}

// Unmark makes a volume count as written.
func Unmark(volumeDir string) {
	defer lock(volumeDir)()
	unmark(volumeDir)
}

// unmark ignores errors, because a mark that survives is compared with the files again.
func unmark(volumeDir string) {
	_ = os.Remove(filepath.Join(volumeDir, markFile))
	if dir, err := os.Open(volumeDir); err == nil {
		_ = dir.Sync()
		dir.Close()
	}
}
