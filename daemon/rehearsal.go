package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// A rehearsal finds a host without volumes and backups, and leaves the host as it was. Whatever
// the host had waits in a hidden directory on the same file system. Everything next to that
// directory belongs to the rehearsal, as long as rehearsalFile exists.

const beforeRehearsal = ".before-rehearsal"

func (c Config) rehearsalFile() string { return filepath.Join(c.DataDir, "rehearsal") }

func (c Config) volumeDataDirs() []string {
	return []string{filepath.Join(c.DataDir, "volumes"), filepath.Join(c.DataDir, "backups")}
}

// prepareVolumeData runs before the host enters the cluster that issued the given certificate chain.
func (c Config) prepareVolumeData(chain []byte) error {
	peer, err := identity.PeerInChain(chain)
	if err == nil {
		err = c.endRehearsal() // in case its cluster state was deleted by hand
	}
	if err != nil || !recovery.IsRehearsal(peer.Cluster) {
		return err
	}
	return c.beginRehearsal()
}

// beginRehearsal hides the host's volumes and backups.
func (c Config) beginRehearsal() error {
	for _, dir := range c.volumeDataDirs() {
		if holdsNothing(dir) {
			continue
		}
		hidden := filepath.Join(dir, beforeRehearsal)
		if err := errors.Join(os.MkdirAll(hidden, 0o700), moveEntries(dir, hidden)); err != nil {
			return fmt.Errorf("set this host's data aside for the rehearsal: %w", err)
		}
	}
	return atomicfile.WriteFile(c.rehearsalFile(), nil)
}

// endRehearsal deletes the volumes and backups of a rehearsal, if there was one, and brings back
// those that the host had before. It completes a call of either function that a crash interrupted.
func (c Config) endRehearsal() error {
	if _, err := os.Stat(c.rehearsalFile()); err == nil {
		for _, dir := range c.volumeDataDirs() {
			if err := eachEntry(dir, func(name string) error { return removeAll(filepath.Join(dir, name)) }); err != nil {
				return fmt.Errorf("delete the rehearsal's data: %w", err)
			}
		}
		if err := errors.Join(os.Remove(c.rehearsalFile()), atomicfile.SyncFolder(c.DataDir)); err != nil {
			return fmt.Errorf("delete the rehearsal's data: %w", err)
		}
	}
	for _, dir := range c.volumeDataDirs() {
		hidden := filepath.Join(dir, beforeRehearsal)
		if _, err := os.Stat(hidden); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := errors.Join(moveEntries(hidden, dir), os.Remove(hidden)); err != nil {
			return fmt.Errorf("bring back this host's data from before the rehearsal: %w", err)
		}
	}
	return nil
}

func moveEntries(from, to string) error {
	err := eachEntry(from, func(name string) error { return os.Rename(filepath.Join(from, name), filepath.Join(to, name)) })
	return errors.Join(err, atomicfile.SyncFolder(to))
}

// eachEntry visits the volume data in a directory, and makes the visitor's changes to the directory
// durable. The directory may be missing.
func eachEntry(dir string, visit func(name string) error) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if name := entry.Name(); err == nil && name != beforeRehearsal && name != "lost+found" {
			err = visit(name)
		}
	}
	return errors.Join(err, atomicfile.SyncFolder(dir))
}
