// Package unwritten detects whether anything has written to a volume since it was filled. A volume is a
// directory whose files are in _data.
//
// New, changed and deleted files and symbolic links count as writes. Owners, modes, directories, sockets,
// FIFOs and pid files do not, because entrypoints and servers change those without storing anything. The
// package compares sizes and modification times, and reads a file only if its mark has a hash.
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
func Mark(volumeDir string) error { return markWith(volumeDir, Manifest{}) }

// MarkSources is like Mark for a directory of source code, in which build output such as __pycache__ is not
// data either.
func MarkSources(volumeDir string) error { return markWith(volumeDir, Manifest{Sources: true}) }

func markWith(volumeDir string, m Manifest) error {
	defer lock(volumeDir)()
	err := m.list(filepath.Join(volumeDir, dataDir))
	if err == nil {
		err = m.Save(filepath.Join(volumeDir, markFile))
	}
	if err != nil {
		return fmt.Errorf("mark %s as unwritten: %w", volumeDir, err)
	}
	return nil
}

// MarkIfLike marks a volume that has exactly the files of a manifest, and reports whether it has. Unlike Mark,
// it is safe while containers write to the volume. The zero Manifest matches an empty volume.
func MarkIfLike(volumeDir string, m Manifest) (bool, error) {
	defer lock(volumeDir)()
	if !m.describes(filepath.Join(volumeDir, dataDir)) {
		return false, nil
	}
	if err := m.Save(filepath.Join(volumeDir, markFile)); err != nil {
		return false, fmt.Errorf("mark %s as unwritten: %w", volumeDir, err)
	}
	return true, nil
}

// Is reports whether a volume is marked and still holds only what it held then. A volume that cannot be read
// counts as written. Once a volume is seen written, it stays so.
func Is(volumeDir string) bool {
	defer lock(volumeDir)()
	return validMark(volumeDir) != nil
}

// validMark returns nil for a written volume.
func validMark(volumeDir string) *Manifest {
	marked, err := Load(filepath.Join(volumeDir, markFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil && marked.describes(filepath.Join(volumeDir, dataDir)) {
		return &marked
	}
	unmark(volumeDir)
	return nil
}

// Change runs a change that does not count as a write. The function gets the volume's mark, or nil if the
// volume is written, and must enter into it what it changes. What containers write meanwhile still counts.
func Change(volumeDir string, change func(mark *Manifest) error) error {
	defer lock(volumeDir)()
	mark := validMark(volumeDir)
	err := change(mark)
	if mark != nil {
		err = errors.Join(err, mark.Save(filepath.Join(volumeDir, markFile)))
	}
	return err
}

// AllowMountPoints lets an unwritten volume have empty files at the given paths. The container runtime
// creates those in order to mount files on them.
func AllowMountPoints(volumeDir string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	return Change(volumeDir, func(mark *Manifest) error {
		for _, name := range names {
			if mark != nil && mark.Files[name] == "" {
				mark.Files[name] = mountPoint
			}
		}
		return nil
	})
}

// Sync makes the content of a volume's mark durable, if it has one.
func Sync(volumeDir string) error {
	file, err := os.Open(filepath.Join(volumeDir, markFile))
	if err != nil {
		return ignoreRemoved(err)
	}
	return errors.Join(file.Sync(), file.Close())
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
