package treestore

import (
	"crypto/sha256"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// Written yields the files that a container has written into an overlay of some trees, given its upper
// layer. That also has mount points, the files of a reload, and those whose owner or mode was changed. These
// are left out, and so is what programs create again by themselves. It visits at most limit entries.
func (s *Store) Written(upper *os.Root, trees []swarm.Digest, limit int) iter.Seq[string] {
	return func(yield func(string) bool) {
		_ = fs.WalkDir(upper.FS(), ".", func(name string, entry fs.DirEntry, err error) error { // the function returns no error
			switch limit--; {
			case limit < 0:
				return fs.SkipAll
			case err != nil: // the container has just removed it
			case entry.IsDir() && swarm.IsBuildOutput(name):
				return fs.SkipDir
			case !entry.Type().IsRegular() || slices.Contains([]string{".pid", ".pyc"}, filepath.Ext(name)):
			case s.isNewContent(upper, name, trees) && !yield(name):
				return fs.SkipAll
			}
			return nil
		})
	}
}

func (s *Store) isNewContent(upper *os.Root, name string, trees []swarm.Digest) bool {
	file, err := upper.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	if _, err := unix.Fgetxattr(int(file.Fd()), "trusted.overlay.metacopy", nil); err == nil {
		return false // its data is still in the lower layer
	}
	return !slices.ContainsFunc(trees, func(tree swarm.Digest) bool {
		root, err := os.OpenRoot(s.Path(tree))
		if err != nil {
			return false
		}
		defer root.Close()
		if committed, err := root.Lstat(name); err != nil || !committed.Mode().IsRegular() || committed.Size() != info.Size() {
			return false
		}
		want, err := checksum(filepath.Join(s.Path(tree), name))
		sum := sha256.New()
		_, readErr := io.Copy(sum, io.NewSectionReader(file, 0, info.Size()))
		return err == nil && readErr == nil && want == string(sum.Sum(nil))
	})
}
