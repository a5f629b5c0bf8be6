package filecopy

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
)

const (
	bufferSize = 32 << 10
	maxPath    = 4096
)

var errSpecial = errors.New("not a regular file, directory or symbolic link")

// Pack writes source to w as a tar archive. Symbolic links are copied as links, except for source
// itself if follow is set. For each file that it leaves out, Pack writes a line to warnings.
func (f FS) Pack(w, warnings io.Writer, source string, follow bool) error {
	root, name, err := f.locate(source, follow)
	if err != nil {
		return err
	}
	defer root.Close()
	buffered := bufio.NewWriterSize(w, bufferSize)
	p := packer{f, root, tar.NewWriter(buffered), warnings}
	if err := p.walk(name, Name(source), source); err != nil {
		return err
	}
	if err := p.archive.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

type packer struct {
	fs       FS
	root     *os.Root
	archive  *tar.Writer
	warnings io.Writer
}

// walk adds a tree, given its name in the root, in the archive and in messages.
func (p packer) walk(name, entry, shown string) error {
	children, err := p.add(name, entry)
	if err != nil {
		return describe(shown, err)
	}
	slices.Sort(children)
	for _, child := range children {
		err := p.walk(filepath.Join(name, child), path.Join(entry, child), filepath.Join(shown, child))
		if errors.Is(err, errSpecial) || errors.Is(err, ErrVirtual) || errors.Is(err, fs.ErrNotExist) {
			fmt.Fprintln(p.warnings, "skipped", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// add writes one entry. For a directory, it returns the names in it.
func (p packer) add(name, entry string) (children []string, err error) {
	info, err := p.root.Lstat(name)
	switch {
	case err != nil:
		return nil, err
	case len(entry) > maxPath:
		return nil, errors.New("the path is too long")
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := p.root.Readlink(name)
		if err != nil {
			return nil, err
		}
		return nil, p.header(info, entry, filepath.ToSlash(target))
	case !info.IsDir() && !info.Mode().IsRegular():
		return nil, errSpecial
	}
	file, err := p.fs.Open(p.root, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if info, err = file.Stat(); err != nil {
		return nil, err
	}
	if err := p.header(info, entry, ""); err != nil {
		return nil, err
	}
	if info.IsDir() {
		return file.Readdirnames(0)
	}
	if _, err = io.CopyN(p.archive, file, info.Size()); errors.Is(err, io.EOF) {
		err = errors.New("the file shrank while it was being copied")
	}
	return nil, err
}

func (p packer) header(info fs.FileInfo, entry, link string) error {
	h, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	h.Name, h.Uname, h.Gname = entry, "", "" // the names would be the node's, not the container's
	if info.IsDir() {
		h.Name += "/"
	}
	if runtime.GOOS == "windows" { // which reports files as world-writable and never as executable
		h.Mode = h.Mode&0o755 | 0o111
	}
	return p.archive.WriteHeader(h)
}
