package builds

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxSourceFiles = 1 << 20

// unpack extracts a tar archive. Symbolic links may point anywhere, as in any build context, but
// nothing is written outside root. The build's disk bounds the size.
func unpack(root *os.Root, archive io.Reader) error {
	entries := tar.NewReader(archive)
	for range maxSourceFiles {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, archive)
			return err
		}
		if err != nil {
			return fmt.Errorf("receive the build context: %w", err)
		}
		if err := unpackEntry(root, header, entries); errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("receive the build context: %w", err)
		} else if err != nil {
			return failure(buildproto.BadInput, "cannot unpack %q of the build context: %v", header.Name, err)
		}
	}
	return failure(buildproto.BadInput, "the build context has %d files or more: choose a smaller directory", maxSourceFiles)
}

func unpackEntry(root *os.Root, header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	if !filepath.IsLocal(name) {
		return errors.New("the path leaves the repository")
	}
	if err := makeDirs(root, path.Dir(name)); err != nil {
		return err
	}
	switch header.Typeflag {
	case tar.TypeDir:
		return makeDirs(root, name)
	case tar.TypeSymlink:
		return root.Symlink(header.Linkname, name)
	case tar.TypeReg:
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644)
		if header.Mode&0o100 != 0 {
			mode = 0o755
		}
		_, err = io.Copy(file, content)
		return errors.Join(err, file.Chmod(mode), file.Close())
	}
	return errors.New("only files, directories and symbolic links are supported")
}

// makeDirs is like MkdirAll, but ignores the umask, because the modes end up in the image.
func makeDirs(root *os.Root, dir string) error {
	if _, err := root.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == "." {
		return err
	}
	if err := makeDirs(root, path.Dir(dir)); err != nil {
		return err
	}
	return errors.Join(root.Mkdir(dir, 0o755), root.Chmod(dir, 0o755))
}

// checkPaths verifies that the paths which the builder opens do not lead to the node's files. It
// also creates contexts that have no files.
func checkPaths(root *os.Root, spec swarm.BuildSpec) error {
	dirs := []string{spec.Context}
	for _, named := range spec.Contexts {
		if named.Path != "" {
			dirs = append(dirs, named.Path)
		}
	}
	var paths []string
	if spec.Dockerfile != "" {
		paths = []string{spec.Dockerfile, spec.Dockerfile + ".dockerignore"}
	}
	for _, dir := range dirs {
		_ = makeDirs(root, path.Clean(dir)) // Stat reports the same problems
		paths = append(paths, dir, path.Join(dir, ".dockerignore"))
	}
	for _, name := range paths {
		if _, err := root.Stat(path.Clean(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return failure(buildproto.BadInput, "cannot use %q (%v): it must be in the repository, and so must the target of a symbolic link",
				name, errors.Unwrap(err))
		}
	}
	return nil
}
