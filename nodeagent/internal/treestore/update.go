package treestore

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// An Update turns a copy of one tree into a copy of another, as `git pull` does with a checkout: it
// replaces changed files atomically, and leaves alone the files that neither tree has.
type Update struct {
	source  *os.Root // the new tree
	removed []string // contents before their directory
	written []string // directories before their contents
}

// Compare prepares the update of a directory that may have files from any of the old trees. The caller
// must close the result.
func (s *Store) Compare(old []swarm.Digest, to swarm.Digest) (u *Update, err error) {
	u = &Update{}
	for _, from := range old {
		if err := u.compare(s.Path(from), s.Path(to), "."); err != nil {
			return nil, err
		}
	}
	u.source, err = os.OpenRoot(s.Path(to))
	return u, err
}

// Close releases the new tree.
func (u *Update) Close() error { return u.source.Close() }

// compare handles one directory. The path of a tree is empty if it has no such directory.
func (u *Update) compare(from, to, dir string) error {
	before, err := list(from, dir)
	if err != nil {
		return err
	}
	after, err := list(to, dir)
	if err != nil {
		return err
	}
	for _, old := range before {
		if now := find(after, old.Name()); now != nil && now.Type() == old.Type() {
			continue
		}
		name := filepath.Join(dir, old.Name())
		if old.IsDir() {
			if err := u.compare(from, "", name); err != nil {
				return err
			}
		}
		u.removed = append(u.removed, name)
	}
	for _, now := range after {
		name, counterpart := filepath.Join(dir, now.Name()), from
		if old := find(before, now.Name()); old == nil || old.Type() != now.Type() {
			counterpart = ""
		}
		if counterpart == "" || !now.IsDir() && !sameFile(filepath.Join(from, name), filepath.Join(to, name)) {
			u.written = append(u.written, name)
		}
		if now.IsDir() {
			if err := u.compare(counterpart, to, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func list(tree, dir string) ([]fs.DirEntry, error) {
	if tree == "" {
		return nil, nil
	}
	return os.ReadDir(filepath.Join(tree, dir))
}

func find(sorted []fs.DirEntry, name string) fs.DirEntry {
	i, found := slices.BinarySearchFunc(sorted, name, func(e fs.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
	if !found {
		return nil
	}
	return sorted[i]
}

// sameFile compares two files or two links. What cannot be read counts as different.
func sameFile(a, b string) bool {
	x, errX := os.Lstat(a)
	y, errY := os.Lstat(b)
	switch {
	case errX != nil || errY != nil || x.Mode() != y.Mode() || x.Size() != y.Size():
		return false
	case os.SameFile(x, y):
		return true
	}
	content := checksum
	if !x.Mode().IsRegular() {
		content = os.Readlink
	}
	left, errX := content(a)
	right, errY := content(b)
	return errX == nil && errY == nil && left == right
}

func checksum(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, file)
	return string(sum.Sum(nil)), err
}

// Apply changes the files below dir. It skips mount points of the calling thread's mount namespace, and
// uses no absolute paths, so it can run in a container's namespace.
func (u *Update) Apply(dir *os.Root) error {
	for _, name := range u.removed {
		err := dir.Remove(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENOTDIR) {
			return err
		}
	}
	for _, name := range u.written {
		if err := u.write(dir, name); err != nil && !errors.Is(err, unix.EBUSY) {
			return err
		}
	}
	return nil
}

func (u *Update) write(dir *os.Root, name string) error {
	info, err := u.source.Lstat(name)
	if err != nil {
		return err
	}
	temp := filepath.Join(filepath.Dir(name), ".gitswarm-"+rand.Text())
	switch {
	case info.IsDir():
		if old, err := dir.Lstat(name); err == nil && old.IsDir() {
			return nil
		}
		err = makeDirIn(dir, temp, info.Mode())
	case info.Mode().IsRegular():
		err = u.copyFile(dir, name, temp, info.Mode())
	default:
		var target string
		if target, err = u.source.Readlink(name); err == nil {
			err = dir.Symlink(target, temp)
		}
	}
	if err == nil {
		err = dir.Rename(temp, name)
	}
	if err != nil {
		_ = dir.Remove(temp) // it may not exist
	}
	return err
}

func (u *Update) copyFile(dir *os.Root, name, to string, mode fs.FileMode) error {
	source, err := u.source.Open(name)
	if err != nil {
		return err
	}
	defer source.Close()
	file, err := dir.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, source)
	return errors.Join(err, file.Chmod(mode.Perm()), file.Close())
}

// makeDirIn sets the mode through a descriptor. Before Linux 6.6, Root.Chmod needs the host's /proc.
func makeDirIn(parent *os.Root, name string, mode fs.FileMode) error {
	if err := parent.Mkdir(name, 0o700); err != nil {
		return err
	}
	dir, err := parent.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return errors.Join(dir.Chmod(mode.Perm()), dir.Close())
}
