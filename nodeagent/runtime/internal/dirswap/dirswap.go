// Package dirswap replaces the contents of a host directory, and keeps the former ones elsewhere. The directory
// itself stays, because it may be a mount point. Nothing may use it meanwhile, which the package does not check.
//
// The contents cannot be exchanged by one rename. Instead, everything that can fail for lack of space happens before
// one rename commits the swap, and every step can be repeated after a crash.
package dirswap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
)

// The entries of the directories that Swap names.
const (
	dataDir     = "_data"
	copiedMark  = "copied"  // the host directory is on another file system, so its files were copied and not moved
	sourceLink  = "source"  // names Swap.Staged until the swap is complete
	clearedMark = "cleared" // the host directory no longer has its former files
)

// lostFound belongs to the file system, so it neither leaves nor arrives.
const lostFound = "lost+found"

// Swap names the directories of a replacement. All but Dir are on one file system, and hold their files in _data.
type Swap struct {
	Dir    string // the host directory, without symlinks
	Staged string // has the new contents, and is removed
	Aside  string // gets the former contents; the swap is committed once it exists
	Work   string // becomes Aside; it must survive a restart
}

// incoming is where new contents wait that had to be copied to the file system of Dir.
func (s Swap) incoming() string { return filepath.Join(s.Dir, ".gitswarm-incoming") }

// Run performs the swap, or the rest of it. If it fails before the commit, Dir is left as it was.
func (s Swap) Run(ctx context.Context) error {
	if !exists(s.Aside) {
		if !exists(filepath.Join(s.Staged, dataDir)) {
			return errors.New("the restored copy is missing from the node's disk")
		}
		if err := s.rollBack(); err != nil {
			return err
		}
		if err := cmp.Or(s.prepare(ctx), ctx.Err()); err != nil {
			return errors.Join(err, s.rollBack())
		}
		if err := os.Rename(s.Work, s.Aside); err != nil {
			return errors.Join(err, s.rollBack())
		}
	}
	return s.finish()
}

// Settle ends a swap that was interrupted: it completes one that was committed, and undoes any other.
func (s Swap) Settle() error {
	if exists(s.Aside) {
		return s.finish()
	}
	return s.rollBack()
}

// prepare gives Work the former contents, and brings the new ones to the file system of Dir.
func (s Swap) prepare(ctx context.Context) error {
	if err := cmp.Or(os.MkdirAll(s.Dir, 0o755), os.MkdirAll(s.Work, 0o700), os.MkdirAll(filepath.Dir(s.Aside), 0o700)); err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(s.Dir))
	for _, m := range mounts {
		if m.Mountpoint != s.Dir {
			return fmt.Errorf("another file system is mounted at %s; unmount it for the restore", m.Mountpoint)
		}
	}
	former := filepath.Join(s.Work, dataDir)
	if err := cmp.Or(err, os.RemoveAll(s.incoming()), os.Symlink(s.Staged, filepath.Join(s.Work, sourceLink))); err != nil {
		return err
	}
	switch renames, err := s.canRename(); {
	case err != nil:
		return err
	case renames:
		if err := os.Mkdir(former, 0o700); err != nil {
			return err
		}
		if err := copyAttributes(s.Dir, former); err != nil {
			return err
		}
		err = moveEntries(s.Dir, former)
		return cmp.Or(err, syncFileSystem(s.Work))
	}
	if err := mark(s.Work, copiedMark); err != nil {
		return err
	}
	if err := copytree.CopyExcept(ctx, s.Dir, former, []string{filepath.Join(s.Dir, lostFound)}); err != nil {
		return fmt.Errorf("set the files aside: %w", err)
	}
	if err := copytree.Copy(ctx, filepath.Join(s.Staged, dataDir), s.incoming()); err != nil {
		return fmt.Errorf("copy the restored files: %w", err)
	}
	return cmp.Or(syncFileSystem(s.Work), syncFileSystem(s.Dir))
}

// canRename reports whether Dir and Work are on one mount.
func (s Swap) canRename() (bool, error) {
	probe := filepath.Join(s.Work, "probe")
	if err := os.Mkdir(probe, 0o700); err != nil {
		return false, err
	}
	switch err := os.Rename(probe, s.incoming()); {
	case errors.Is(err, unix.EXDEV):
		return false, os.Remove(probe)
	case err != nil:
		return false, err
	}
	return true, os.Remove(s.incoming())
}

func (s Swap) rollBack() error {
	if !exists(s.Work) {
		return nil
	}
	if former := filepath.Join(s.Work, dataDir); exists(former) && !exists(filepath.Join(s.Work, copiedMark)) {
		if err := cmp.Or(moveEntries(former, s.Dir), syncFileSystem(s.Dir)); err != nil {
			return fmt.Errorf("put back the files that are now in %s: %w", former, err)
		}
	}
	if err := os.RemoveAll(s.incoming()); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.Work, dataDir)); err != nil { // before its mark
		return err
	}
	return os.RemoveAll(s.Work)
}

// finish moves the new contents into Dir.
func (s Swap) finish() error {
	staged, err := os.Readlink(filepath.Join(s.Aside, sourceLink))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err = cmp.Or(err, syncFileSystem(s.Aside)); err != nil {
		return err
	}
	source := filepath.Join(staged, dataDir)
	if exists(filepath.Join(s.Aside, copiedMark)) {
		if source = s.incoming(); !exists(filepath.Join(s.Aside, clearedMark)) {
			if err := s.clear(); err != nil {
				return err
			}
		}
	}
	if exists(source) {
		if err := s.install(source); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(staged); err != nil {
		return err
	}
	for _, name := range []string{sourceLink, copiedMark, clearedMark} { // an archive of Aside must have none of them
		if err := os.RemoveAll(filepath.Join(s.Aside, name)); err != nil {
			return err
		}
	}
	return syncFileSystem(s.Aside)
}

func (s Swap) install(source string) error {
	if err := moveEntries(source, s.Dir); err != nil {
		return err
	}
	if err := copyAttributes(source, s.Dir); err != nil {
		return err
	}
	if err := os.RemoveAll(source); err != nil {
		return err
	}
	return syncFileSystem(s.Dir)
}

// clear deletes the former contents from Dir, now that Aside has a copy of them.
func (s Swap) clear() error {
	if !exists(s.incoming()) { // as when its disk is not mounted after a reboot
		return fmt.Errorf("%s is missing", s.incoming())
	}
	entries, err := os.ReadDir(s.Dir)
	for _, entry := range entries {
		if name := filepath.Join(s.Dir, entry.Name()); name != s.incoming() && entry.Name() != lostFound {
			err = cmp.Or(err, os.RemoveAll(name))
		}
	}
	if err = cmp.Or(err, syncFileSystem(s.Dir)); err != nil {
		return err
	}
	return mark(s.Aside, clearedMark)
}

func moveEntries(from, to string) error {
	entries, err := os.ReadDir(from)
	for _, entry := range entries {
		if err == nil && entry.Name() != lostFound {
			err = os.Rename(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name()))
		}
	}
	return err
}

func copyAttributes(from, to string) error {
	var stat unix.Stat_t
	if err := unix.Stat(from, &stat); err != nil {
		return &os.PathError{Op: "stat", Path: from, Err: err}
	}
	return copytree.Attributes(from, to, &stat)
}

func mark(dir, name string) error {
	if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
		return err
	}
	return syncFileSystem(dir)
}

func syncFileSystem(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer file.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd())))
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return !errors.Is(err, fs.ErrNotExist)
}
