// Package upload extracts directories that clients upload as tar archives. Archives are untrusted:
// nothing is written outside the destination directory.
package upload

import (
	"archive/tar"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// MaxBytes is the maximum size of an uploaded directory.
const MaxBytes = 64 << 20

const maxFiles = 20_000

const dirPrefix = "gitswarm-plan-"

// Receive extracts archive into a new temporary directory under scratch. The caller must call
// remove to delete it.
func Receive(scratch string, archive []byte) (dir string, remove func(), err error) {
	if scratch != "" {
		if err := os.MkdirAll(scratch, 0o700); err != nil {
			return "", nil, fmt.Errorf("create directory for archive: %w", err)
		}
	}
	if dir, err = os.MkdirTemp(scratch, dirPrefix); err != nil {
		return "", nil, fmt.Errorf("create directory for archive: %w", err)
	}
	remove = func() { _ = os.RemoveAll(dir) } // leftovers end with a reboot, or with RemoveStale
	if err := unpack(dir, bytes.NewReader(archive)); err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}

// RemoveStale deletes the directories that a crashed daemon left in a scratch directory on disk.
func RemoveStale(scratch string) {
	dirs, _ := filepath.Glob(filepath.Join(scratch, dirPrefix+"*"))
	for _, dir := range dirs {
		if info, err := os.Lstat(dir); scratch != "" && err == nil && time.Since(info.ModTime()) > time.Hour {
			_ = os.RemoveAll(dir) // the next call tries again
		}
	}
}

// unpack extracts the directories, regular files and symbolic links in archive into dir. All writes
// go through an os.Root, so a link cannot redirect them outside dir.
func unpack(dir string, archive io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("open directory for plan: %w", err)
	}
	defer root.Close()

	reader := tar.NewReader(archive)
	remaining := int64(MaxBytes)
	for files := 0; ; files++ {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return failure.Invalid("read archive: "+err.Error(), "send the directory as an uncompressed tar archive")
		}
		if files >= maxFiles || header.Size > remaining {
			return failure.New(http.StatusRequestEntityTooLarge, fmt.Sprintf("the directory is larger than %d files or %d MiB", maxFiles, MaxBytes>>20),
				"plan only the stack's directory, or commit the changes and plan the commit")
		}
		remaining -= header.Size
		if err := unpackEntry(root, header, reader); err != nil {
			return failure.Invalid(fmt.Sprintf("unpack %q: %v", header.Name, err), "send only regular files, directories and symbolic links")
		}
	}
}

func unpackEntry(root *os.Root, header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	if name == "." {
		return nil
	}
	if parent := path.Dir(name); parent != "." {
		if err := root.MkdirAll(parent, 0o700); err != nil {
			return err
		}
	}

	switch header.Typeflag {
	case tar.TypeDir:
		return root.MkdirAll(name, 0o700)
	case tar.TypeLink: // see worktree.Pack and gitsync.FromUpload
		if _, err := hex.DecodeString(header.Linkname); err == nil && path.Base(name) == ".git" {
			return root.MkdirAll(path.Join(name, header.Linkname), 0o700)
		}
	case tar.TypeSymlink:
		return root.Symlink(header.Linkname, name)
	case tar.TypeReg:
		file, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600|os.FileMode(header.Mode&0o100))
		if err != nil {
			return err
		}
		_, err = io.Copy(file, content)
		return errors.Join(err, file.Close())
	}
	return fmt.Errorf("unsupported entry type %q", header.Typeflag)
}
