package filecopy

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
)

var (
	errNotTar      = errors.New("the input is empty or is not an uncompressed tar archive")
	errOutside     = errors.New("the archive entry is outside the copied directory")
	errDirOverFile = errors.New("cannot replace a file or symbolic link with a directory")
	errFileOverDir = errors.New("cannot replace a directory with a file")
)

// Unpack extracts an archive whose only top-level entry is top, the Name of its source. If dest is
// a directory, the entry is created in it; otherwise the entry becomes dest. If top is empty, any
// archive is extracted into the directory dest.
//
// Nothing is written outside that entry. Files are replaced atomically, and existing directories
// keep their owner and mode.
func (f FS) Unpack(r io.Reader, dest, top string, keepOwner bool) error {
	u := &unpacker{fs: f, archive: tar.NewReader(r), top: top, keepOwner: keepOwner}
	root, notDir := f.OpenRoot(dest + string(filepath.Separator) + ".")
	if notDir == nil {
		defer root.Close()
	}
	if top == "" {
		if notDir != nil {
			return describe(dest, notDir)
		}
		return u.extractAll(root)
	}
	first, err := u.archive.Next()
	if err != nil {
		return fmt.Errorf("read archive: %w", err)
	}
	name, isDir := top, first.Typeflag == tar.TypeDir
	if path.Clean(first.Name) != top || first.Typeflag == tar.TypeLink {
		return describe(first.Name, errOutside)
	}
	if notDir != nil {
		if !isDir && trimSlashes(dest) != dest {
			return describe(dest, notDir)
		}
		if root, name, err = f.locate(trimSlashes(dest), true); err != nil {
			return err
		}
		defer root.Close()
	}
	if !isDir {
		return describe(dest, u.replace(root, name, first))
	}
	return describe(dest, u.extractTree(root, name, first))
}

type unpacker struct {
	fs        FS
	archive   *tar.Reader
	top       string
	keepOwner bool
	open      []newDir // created directories that are still being filled, outermost first
}

type newDir struct {
	name   string
	header *tar.Header
}

// extractTree creates a directory and confines the remaining entries to it.
func (u *unpacker) extractTree(parent *os.Root, name string, h *tar.Header) error {
	created, err := mkdir(parent, name)
	if err != nil {
		return err
	}
	root, err := parent.OpenRoot(name + "/.")
	if err != nil {
		return err
	}
	defer root.Close()
	if err := u.extractAll(root); err != nil || !created {
		return err
	}
	return u.setAttrs(parent, name, h)
}

func (u *unpacker) extractAll(root *os.Root) error {
	for first := u.top == ""; ; first = false {
		h, err := u.archive.Next()
		if first && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, tar.ErrHeader)) {
			return errNotTar
		}
		if errors.Is(err, io.EOF) {
			return u.finishDirs(root, "")
		}
		if err != nil {
			return fmt.Errorf("read archive: %w", err)
		}
		if h.Typeflag == tar.TypeXGlobalHeader { // written by git archive
			continue
		}
		if err := u.extract(root, h); err != nil {
			return describe(h.Name, err)
		}
	}
}

// relative returns an entry's path below the top-level entry.
func (u *unpacker) relative(entry string) (string, error) {
	name, inside := path.Clean(entry), true
	if u.top != "" && u.top != "." {
		name, inside = strings.CutPrefix(name, u.top+"/")
	}
	if !inside || !filepath.IsLocal(name) || len(name) > maxPath {
		return "", errOutside
	}
	return name, nil
}

func (u *unpacker) extract(root *os.Root, h *tar.Header) error {
	name, err := u.relative(h.Name)
	if err != nil {
		return err
	}
	if err := errors.Join(u.finishDirs(root, name), root.MkdirAll(path.Dir(name), 0o755)); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeDir {
		return u.replace(root, name, h)
	}
	created, err := mkdir(root, name)
	if created {
		u.open = append(u.open, newDir{name, h})
	}
	return err
}

// finishDirs sets the attributes of the new directories that do not contain next. Doing so earlier
// would make a read-only directory impossible to fill.
func (u *unpacker) finishDirs(root *os.Root, next string) error {
	for ; len(u.open) > 0; u.open = u.open[:len(u.open)-1] {
		dir := u.open[len(u.open)-1]
		if strings.HasPrefix(next, dir.name+"/") {
			break
		}
		if err := u.setAttrs(root, dir.name, dir.header); err != nil {
			return err
		}
	}
	return nil
}

func mkdir(root *os.Root, name string) (created bool, err error) {
	info, err := root.Lstat(name)
	if err != nil {
		err = root.Mkdir(name, 0o700)
		return err == nil, err
	}
	if !info.IsDir() {
		return false, errDirOverFile
	}
	return false, nil
}

// replace creates a file or link under a temporary name and renames it. It never opens an existing
// file, which could be a link or a device.
func (u *unpacker) replace(root *os.Root, name string, h *tar.Header) error {
	switch info, err := root.Lstat(name); {
	case err != nil:
	case info.IsDir():
		return errFileOverDir
	case info.Mode().Type()&^fs.ModeSymlink != 0: // such as /dev/null
		return errSpecial
	}
	temp := path.Join(path.Dir(name), ".gitswarm-cp-"+rand.Text())
	defer func() { _ = root.Remove(temp) }() // it is gone after the rename
	if err := u.create(root, temp, h); err != nil {
		return err
	}
	return u.fs.Rename(root, temp, name)
}

func (u *unpacker) create(root *os.Root, name string, h *tar.Header) error {
	switch h.Typeflag {
	case tar.TypeSymlink:
		if err := root.Symlink(h.Linkname, name); err != nil || !u.keepOwner {
			return err
		}
		return root.Lchown(name, h.Uid, h.Gid)
	case tar.TypeLink:
		target, err := u.relative(h.Linkname)
		if err != nil {
			return err
		}
		return root.Link(target, name)
	case tar.TypeReg, tar.TypeGNUSparse:
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(file, u.archive)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
		return u.setAttrs(root, name, h)
	}
	return errSpecial
}

// setAttrs changes the mode through a descriptor: Root.Chmod is documented to race with a process
// that replaces the file with a symbolic link.
func (u *unpacker) setAttrs(root *os.Root, name string, h *tar.Header) error {
	if err := root.Chtimes(name, h.ModTime, h.ModTime); err != nil || runtime.GOOS == "windows" {
		return err
	}
	file, err := u.fs.Open(root, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if u.keepOwner {
		if err := file.Chown(h.Uid, h.Gid); err != nil {
			return err
		}
	}
	return file.Chmod(h.FileInfo().Mode() & (fs.ModePerm | fs.ModeSticky))
}
