package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/placeholders"
)

// replace moves the contents of src, a directory next to the volume, into p, and gives p the owner
// and mode of src. The directory p itself is not replaced, because a container already has it
// mounted.
//
// If keep is true, the existing files in p are merged with the new ones instead of being removed.
// In
// that case p keeps its own owner and mode, unless it was empty.
func (p place) replace(src string, keep bool) error {
	parent, name, err := p.open()
	if err != nil {
		return err
	}
	defer parent.Close()
	dir, err := openIn(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	self := fmt.Sprintf("/proc/self/fd/%d", dir.Fd())

	root, err := os.OpenRoot(self)
	if err != nil {
		return err
	}
	defer root.Close()
	empty, err := placeholders.Alone(root, p.folders)
	if err != nil {
		return err
	}
	if err := p.spareMountPoints(src); err != nil {
		return err
	}
	if !keep {
		if err := p.clear(root, "."); err != nil {
			return err
		}
	}
	if empty {
		template, err := os.Stat(src)
		if err == nil {
			err = placeholders.Own(root, p.folders, template)
		}
		if err != nil {
			return err
		}
	}
	if err := mergeTree(src, dir); err != nil {
		return err
	}
	if keep && !empty {
		return unix.Syncfs(int(dir.Fd()))
	}
	var stat unix.Stat_t
	if err := unix.Stat(src, &stat); err != nil {
		return err
	}
	if err := copytree.Attributes(src, self+"/.", &stat); err != nil {
		return err
	}
	return unix.Syncfs(int(dir.Fd()))
}

// spareMountPoints removes from src what would replace p's mount points.
func (p place) spareMountPoints(src string) error {
	root, err := os.OpenRoot(src)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, name := range p.mountPoints {
		if info, err := root.Lstat(name); err == nil && !info.IsDir() {
			if err := root.Remove(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// clear empties a directory of p, except for p's mount points and the directories that lead to them.
func (p place) clear(root *os.Root, dir string) error {
	entries, err := fs.ReadDir(root.FS(), dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		switch name := filepath.Join(dir, entry.Name()); {
		case slices.Contains(p.mountPoints, name):
		case entry.IsDir() && slices.ContainsFunc(p.mountPoints, func(point string) bool { return within(point, name) }):
			err = p.clear(root, name)
		default:
			err = root.RemoveAll(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mergeTree moves the contents of one directory into another. Subdirectories with the same name are
// merged. If two files have the same name, the more recently modified file is kept.
func mergeTree(from string, to *os.File) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := mergeEntry(filepath.Join(from, entry.Name()), to, entry.Name()); err != nil {
			return fmt.Errorf("move %s: %w", entry.Name(), err)
		}
	}
	return nil
}

func mergeEntry(from string, to *os.File, name string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, int(to.Fd()), name, unix.RENAME_NOREPLACE)
	if !errors.Is(err, unix.EEXIST) {
		return err
	}
	var srcStat, dstStat unix.Stat_t
	if err := errors.Join(unix.Lstat(from, &srcStat), unix.Fstatat(int(to.Fd()), name, &dstStat, unix.AT_SYMLINK_NOFOLLOW)); err != nil {
		return err
	}
	isDir := func(s unix.Stat_t) bool { return s.Mode&unix.S_IFMT == unix.S_IFDIR }
	switch {
	case isDir(srcStat) && isDir(dstStat):
		dir, err := openIn(to, name, unix.O_RDONLY|unix.O_DIRECTORY)
		if err != nil {
			return err
		}
		defer dir.Close()
		return mergeTree(from, dir)
	case isDir(srcStat) != isDir(dstStat):
		return errors.New("conflicts with an existing entry: one is a file and the other a directory")
	case srcStat.Mtim.Nano() <= dstStat.Mtim.Nano():
		return nil
	}
	return unix.Renameat(unix.AT_FDCWD, from, int(to.Fd()), name)
}
