package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// state is a locked state directory. Builds do not sync what they write, so a status file records
// whether the cache can be trusted: it holds the boot ID during a build, and statusClean once
// everything is on disk.
type state struct {
	dir      *os.File
	cacheDir string
	runDir   string // a tmpfs, because runtime bundles contain secrets

	fresh       bool      // the cache was empty
	interrupted bool      // the previous builder was killed
	changed     time.Time // the modification time for files that this build finds changed
}

const statusClean = "clean\n"

func lockState(path string) (*state, error) {
	s := &state{cacheDir: filepath.Join(path, "cache"), runDir: filepath.Join(path, "run")}
	err := os.MkdirAll(s.runDir, 0o700)
	if err != nil {
		return nil, err
	}
	if s.dir, err = os.Open(path); err != nil {
		return nil, err
	}
	if err := unix.Flock(int(s.dir.Fd()), unix.LOCK_EX); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	if err := unix.Mount("tmpfs", s.runDir, "tmpfs", unix.MS_NODEV, "mode=0711"); err != nil {
		return nil, fmt.Errorf("mount %s: %w", s.runDir, err)
	}
	return s, nil
}

func (s *state) statusFile() string { return filepath.Join(s.cacheDir, "status") }

// markInUse starts a build that was requested at the given time.
func (s *state) markInUse(requested time.Time) error {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	status, _ := os.ReadFile(s.statusFile()) // unreadable counts as untrusted
	s.interrupted = bytes.Equal(status, boot)
	if s.fresh = !s.interrupted && string(status) != statusClean; s.fresh {
		if err := s.discard(); err != nil {
			return err
		}
	}
	// A changed file must be newer than what earlier builds left in cache mounts, but not in the future.
	s.changed = requested
	last, err := os.Stat(s.statusFile())
	now := time.Now()
	if s.interrupted || requested.IsZero() || requested.After(now) || err == nil && !requested.After(last.ModTime()) {
		s.changed = now
	}
	if err := os.MkdirAll(s.cacheDir, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(s.statusFile(), os.O_WRONLY|os.O_CREATE|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(boot)
	return errors.Join(err, file.Close())
}

// writeFile replaces a file in the cache directory. A builder that is killed leaves the old content or the new.
func (s *state) writeFile(name, text string) error {
	path := filepath.Join(s.cacheDir, name)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func (s *state) markClean() error {
	if err := unix.Syncfs(int(s.dir.Fd())); err != nil {
		return fmt.Errorf("sync the build cache: %w", err)
	}
	return os.WriteFile(s.statusFile(), []byte(statusClean), 0o600)
}

// discard deletes the cache. The status goes first, so that the next builder finishes the job if
// this one is killed.
func (s *state) discard() error {
	if err := os.Remove(s.statusFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(s.cacheDir)
}

// close keeps the lock, which ends with the process.
func (s *state) close() error { return unix.Unmount(s.runDir, unix.MNT_DETACH) }

// full reports whether the file system has run out of blocks or inodes.
func (s *state) full() bool {
	const minFreeBytes = 4 << 20
	var stat unix.Statfs_t
	if unix.Fstatfs(int(s.dir.Fd()), &stat) != nil {
		return false
	}
	return stat.Bavail*uint64(stat.Bsize) < minFreeBytes || stat.Files > 0 && stat.Ffree == 0
}
