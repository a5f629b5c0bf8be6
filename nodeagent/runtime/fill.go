package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	cfs "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/placeholders"
)

// place is a directory that a container gets: a volume's, or one in it, which
// is made when it is absent.
type place struct {
	volume string // path of what containers see of the volume
	sub    string // in it; empty means all of it

	folders []string // in the place, made for containers: they are no data

	mountPoints []string // in the place, of a created container: removing or replacing one would detach its mount
}

// open returns the directory that holds the place, and its name there. No link
// that a container made leads out of the volume.
func (p place) open() (parent *os.File, name string, err error) {
	if p.sub == "" || p.sub == "." {
		parent, err = os.Open(filepath.Dir(p.volume))
		return parent, filepath.Base(p.volume), err
	}
	root, err := os.OpenRoot(p.volume)
	if err != nil {
		return nil, "", err
	}
	defer root.Close()
	if err := root.MkdirAll(p.sub, 0o755); err != nil {
		return nil, "", err
	}
	volume, err := os.Open(p.volume)
	if err != nil {
		return nil, "", err
	}
	defer volume.Close()
	parent, err = openIn(volume, filepath.Dir(p.sub), unix.O_PATH|unix.O_DIRECTORY)
	return parent, filepath.Base(p.sub), err
}

// root opens the place, so that nothing leads out of it.
func (p place) root() (*os.Root, error) {
	parent, name, err := p.open()
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	dir, err := openIn(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
}

// isEmpty reports whether the place holds no data.
func (p place) isEmpty() (bool, error) {
	root, err := p.root()
	if err != nil {
		return false, err
	}
	defer root.Close()
	return placeholders.Alone(root, p.folders)
}

func (p place) makeFolders() error {
	if len(p.folders) == 0 {
		return nil
	}
	root, err := p.root()
	if err != nil {
		return err
	}
	defer root.Close()
	return placeholders.Make(root, p.folders)
}

// fill copies what the image has at target into an empty place. It does so
// beside the volume and then exchanges the two, so that a place is never half
// full. One that a container has mounted already stays: that would write into a
// directory that is gone.
func (v *volumeStore) fill(ctx context.Context, im *image, target string, at place) error {
	if empty, err := at.isEmpty(); err != nil || !empty {
		return err
	}
	parent, name, err := at.open()
	if err != nil {
		return err
	}
	defer parent.Close()

	return v.withCopyOfImage(ctx, im, target, at.volume+".new", func(fresh string, files unwritten.Manifest) error {
		used, err := v.hasUsers(ctx, at.volume)
		if err != nil || used && onlyResetsOwner(fresh, parent, name) {
			return err
		}
		return unwritten.Change(filepath.Dir(at.volume), func(mark *unwritten.Manifest) error {
			for name, version := range files.Files {
				if mark != nil {
					mark.Set(filepath.Join(at.sub, name), version)
				}
			}
			if used || at.sub != "" || len(at.folders) > 0 { // a part is mounted before its container is known
				return at.replace(fresh, true)
			}
			return unix.Renameat(unix.AT_FDCWD, fresh, int(parent.Fd()), name) // over an empty directory, which os.Rename refuses
		})
	})
}

// onlyResetsOwner reports whether an image's directory would do nothing to a place but return it to root. An entrypoint
// has then given it to a server that may still be running, and that could no longer save when it stops.
func onlyResetsOwner(fresh string, parent *os.File, name string) bool {
	var inImage, current unix.Stat_t
	entries, err := os.ReadDir(fresh)
	err = errors.Join(err, unix.Stat(fresh, &inImage), unix.Fstatat(int(parent.Fd()), name, &current, unix.AT_SYMLINK_NOFOLLOW))
	return err == nil && len(entries) == 0 && inImage.Uid == 0 && current.Uid != 0
}

// viewImageAt calls view with the directory that an image has at target, if there is one.
func (v *volumeStore) viewImageAt(ctx context.Context, im *image, target string, view func(dir string) error) error {
	return v.pulled.viewImage(ctx, im, func(root *os.File) error {
		source, err := openIn(root, target, unix.O_PATH|unix.O_DIRECTORY)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
			return nil
		}
		if err != nil {
			return err
		}
		defer source.Close()
		dir, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", source.Fd()))
		if err != nil {
			return err
		}
		return view(dir)
	})
}

// withCopyOfImage is like viewImageAt, but calls use with a temporary copy of the directory at fresh.
func (v *volumeStore) withCopyOfImage(ctx context.Context, im *image, target, fresh string, use func(fresh string, files unwritten.Manifest) error) error {
	return v.viewImageAt(ctx, im, target, func(dir string) error {
		if err := os.RemoveAll(fresh); err != nil {
			return err
		}
		defer os.RemoveAll(fresh)
		if err := cfs.CopyDir(fresh, dir); err != nil {
			return err
		}
		files, err := unwritten.List(fresh)
		if err != nil {
			return err
		}
		return use(fresh, files)
	})
}

func isEmpty(parent *os.File, name string) (bool, error) {
	dir, err := openIn(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}
