package imagearchive

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
)

const maxEntries = 100_000

// Archive is a tar file or a directory that holds an image.
type Archive struct {
	root      *os.Root // nil for a tar file
	sections  map[string]*io.SectionReader
	links     map[string]string
	files     []*os.File
	temporary string
}

// Open opens an OCI layout directory or a tar file, which may be compressed with gzip.
func Open(name string) (*Archive, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		root, err := os.OpenRoot(name)
		return &Archive{root: root, sections: map[string]*io.SectionReader{}}, err
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || hasPrefix(file, gzipMagic) {
		defer file.Close()
		return Spool(file)
	}
	return openTar(file, "")
}

// Spool copies a tar stream to a temporary file and opens it. A stream cannot be used directly,
// because the list of layers comes after the layers.
func Spool(stream io.Reader) (_ *Archive, err error) {
	buffered := bufio.NewReader(stream)
	stream = buffered
	if head, _ := buffered.Peek(len(gzipMagic)); string(head) == gzipMagic { // the copy reports errors
		if stream, err = gzip.NewReader(buffered); err != nil {
			return nil, err
		}
	}
	file, err := os.CreateTemp("", "gitswarm-image-")
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(file, stream); err != nil {
		file.Close()
		os.Remove(file.Name())
		return nil, err
	}
	return openTar(file, file.Name())
}

func openTar(file *os.File, temporary string) (*Archive, error) {
	a := &Archive{sections: map[string]*io.SectionReader{}, links: map[string]string{}, files: []*os.File{file}, temporary: temporary}
	if err := a.index(file); err != nil {
		a.Close()
		return nil, fmt.Errorf("not a complete tar archive (%w); create it with `docker save`", err)
	}
	return a, nil
}

// index records where each entry is, without reading the contents.
func (a *Archive) index(file *os.File) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	entries := tar.NewReader(file)
	for range maxEntries {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		switch name := path.Clean(header.Name); header.Typeflag {
		case tar.TypeSymlink: // Docker's way to repeat a layer
			a.links[name] = path.Join(path.Dir(name), header.Linkname)
		case tar.TypeLink:
			a.links[name] = path.Clean(header.Linkname)
		case tar.TypeReg:
			offset, err := file.Seek(0, io.SeekCurrent)
			if err != nil {
				return err
			}
			a.sections[name] = io.NewSectionReader(file, offset, header.Size)
		}
	}
	return fmt.Errorf("more than %d entries", maxEntries)
}

// file returns an entry's content, which can be read until the archive is closed.
func (a *Archive) file(name string) (*io.SectionReader, error) {
	if name = path.Clean(name); a.links[name] != "" {
		name = a.links[name]
	}
	if a.sections[name] == nil && a.root != nil {
		file, err := a.root.Open(name)
		if err != nil {
			return nil, err
		}
		a.files = append(a.files, file)
		info, err := file.Stat()
		if err != nil {
			return nil, err
		}
		a.sections[name] = io.NewSectionReader(file, 0, info.Size())
	}
	if a.sections[name] == nil {
		return nil, fmt.Errorf("%.200q: %w", name, fs.ErrNotExist)
	}
	return a.sections[name], nil
}

// Close closes the archive and removes its temporary file.
func (a *Archive) Close() {
	for _, file := range a.files {
		file.Close()
	}
	if a.root != nil {
		a.root.Close()
	}
	if a.temporary != "" {
		os.Remove(a.temporary)
	}
}

const (
	gzipMagic = "\x1f\x8b"
	zstdMagic = "\x28\xb5\x2f\xfd"
)

func hasPrefix(content io.ReaderAt, prefix string) bool {
	head := make([]byte, len(prefix))
	n, _ := content.ReadAt(head, 0) // a short read is no match
	return string(head[:n]) == prefix
}
