package filecopy

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
)

// TopRecord is the PAX record that names the directory which an entry is synced to. The default is "/".
const TopRecord = "GITSWARM.top"

// CompleteRecord is the PAX record of an archive's first entry that says that the archive has all that was
// synced so far, so that earlier archives need not be kept.
const CompleteRecord = "GITSWARM.complete"

var errMounted = errors.New("it belongs to another mount")

// A User is who a container runs as.
type User struct{ UID, GID int }

// Sync applies an archive to the root directory. A character device stands for a file or an empty
// directory to remove. Symbolic links to directories are followed. As under Docker Compose, new files
// belong to user, but keep the archive's owners if that is root.
//
// An entry changes only the mount that its TopRecord is on or, with rootOnly, the root's. One that fails
// does not hold up the others: Sync writes conflicts to warnings, and returns the first other error.
func (f FS) Sync(r io.Reader, warnings io.Writer, user User, rootOnly bool) error {
	u := &unpacker{fs: f, archive: tar.NewReader(r), keepOwner: true}
	var failed error
	for warned := false; ; {
		h, err := u.archive.Next()
		if errors.Is(err, io.EOF) {
			return failed
		}
		if err != nil {
			return fmt.Errorf("read archive: %w", err)
		}
		if user.UID != 0 {
			h.Uid, h.Gid = user.UID, user.GID
		}
		name, top := path.Join("/", h.Name), path.Join("/", h.PAXRecords[TopRecord])
		if rootOnly {
			top = "/"
		}
		switch err := describe(name, u.sync(name, top, h)); {
		case errors.Is(err, errMounted):
			if !warned && h.Typeflag == tar.TypeReg { // there may be thousands
				warned = true
				fmt.Fprintln(warnings, "skipped", err)
			}
		case errors.Is(err, errFileOverDir):
			fmt.Fprintln(warnings, "skipped", err)
		default:
			failed = cmp.Or(failed, err)
		}
	}
}

func (u *unpacker) sync(name, top string, h *tar.Header) error {
	if h.Typeflag == tar.TypeDir {
		dir, err := u.openDir(name, top, h)
		if err != nil {
			return err
		}
		return dir.Close()
	}
	var create *tar.Header
	if h.Typeflag != tar.TypeChar {
		create = &tar.Header{Mode: 0o755, Uid: h.Uid, Gid: h.Gid, ModTime: h.ModTime}
	}
	dir, err := u.openDir(path.Dir(name), top, create)
	if create == nil && isAbsent(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	name = path.Base(name)
	if err := u.checkMount(dir, name, top); err != nil && !isAbsent(err) {
		return err
	}
	if create == nil {
		if err := dir.Remove(name); !isAbsent(err) && !errors.Is(err, fs.ErrExist) { // which includes ENOTEMPTY
			return err
		}
		return nil
	}
	if info, err := dir.Lstat(name); err == nil && info.IsDir() && dir.Remove(name) != nil {
		return errFileOverDir
	}
	return u.replace(dir, name, h)
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// openDir opens a directory that top is in, or that is on top's mount. Unless create is nil, a missing
// one is created with those attributes.
func (u *unpacker) openDir(name, top string, create *tar.Header) (*os.Root, error) {
	dir, err := u.fs.OpenRoot(name)
	if create != nil && isAbsent(err) && name != "/" {
		if err = u.createDir(name, top, create); err == nil {
			dir, err = u.fs.OpenRoot(name)
		}
	}
	if err != nil || name == "/" || strings.HasPrefix(top+"/", name+"/") {
		return dir, err
	}
	if err := u.checkMount(dir, ".", top); err != nil {
		dir.Close()
		return nil, err
	}
	return dir, nil
}

func (u *unpacker) createDir(name, top string, h *tar.Header) error {
	parent, err := u.openDir(path.Dir(name), top, &tar.Header{Mode: 0o755, Uid: h.Uid, Gid: h.Gid, ModTime: h.ModTime})
	if err != nil {
		return err
	}
	defer parent.Close()
	if created, err := mkdir(parent, path.Base(name)); !created {
		return err
	}
	return u.setAttrs(parent, path.Base(name), h)
}

// checkMount returns errMounted unless an entry of dir is on the same mount as top.
func (u *unpacker) checkMount(dir *os.Root, name, top string) error {
	got, err := u.fs.MountID(dir, name)
	if err != nil {
		return err
	}
	root, err := u.fs.OpenRoot(top)
	if err != nil {
		return err
	}
	defer root.Close()
	want, err := u.fs.MountID(root, ".")
	if err == nil && got != want {
		return errMounted
	}
	return err
}
