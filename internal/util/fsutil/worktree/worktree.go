// Package worktree archives a local working directory approximately as git would commit it,
// honoring .gitignore.
package worktree

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/go-git/go-git/v5/plumbing/filemode"
)

// The largest directory that can be uploaded to a manager.
const (
	maxSize    = 60 << 20 // bytes
	maxEntries = 20_000
)

// ErrTooLarge is returned by Pack if the directory exceeds the upload limit.
var ErrTooLarge = fmt.Errorf("the directories that differ from the cluster's commit have more than %d MiB or %d files; "+
	"specify the stack's own directory, run `git fetch`, or push the changes", maxSize>>20, maxEntries)

// Find returns the root of the tree that contains a path, and the path relative to that root.
// Inside a git repository, the root is the top of the repository, because a stack may include any
// file in it. Elsewhere, the root is the parent of the stack's directory, because a stack is named
// after its directory.
func Find(path string) (root, rel string, err error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", "", fmt.Errorf("read directory %s: %w", path, err)
	}
	info, err := os.Stat(absolute)
	if err != nil {
		return "", "", err
	}
	start := absolute
	if !info.IsDir() {
		start = filepath.Dir(absolute)
	}

	root = cmp.Or(repositoryRoot(start), filepath.Dir(start))
	rel, err = filepath.Rel(root, absolute)
	if err != nil {
		return "", "", fmt.Errorf("read directory %s: %w", path, err)
	}
	return root, filepath.ToSlash(rel), nil
}

// repositoryRoot returns the nearest directory at or above dir that contains .git, or "".
func repositoryRoot(dir string) string { return nearestWith(dir, ".git") }

// nearestWith returns the nearest directory at or above dir that contains name, or "". The search
// ends at the directory that is its own parent, which on Windows is a drive, not "/".
func nearestWith(dir, name string) string {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return dir
		}
	}
	return ""
}

// indexExecutables returns the paths of the files that the git index marks as executable.
func indexExecutables(root string) map[string]bool {
	names := map[string]bool{}
	for _, entry := range IndexEntries(root) {
		if entry.Mode == filemode.Executable {
			names[filepath.Join(root, filepath.FromSlash(entry.Name))] = true
		}
	}
	return names
}

// An Archive is a directory in the tar format.
type Archive struct {
	bytes.Buffer
	Omitted []string // the ignored files next to archived ones, named like entries
}

// Pack returns an archive of dir without .git and what the filter selects. Entry names are relative to the top argument,
// which must be dir or one of its ancestors. A submodule that is not checked out gets an empty directory .git, which
// distinguishes it from a directory for data.
//
// known has the tree IDs of directories that the receiver has, by path in the repository. Such a
// directory gets only a hard link from .git to the ID. Older managers refuse hard links, so they cannot
// take the directory for an empty one.
func Pack(dir, top string, omit Filter, known map[string]string) (*Archive, error) {
	return pack(dir, top, runtime.GOOS, omit, known)
}

func pack(dir, top, goos string, omit Filter, known map[string]string) (*Archive, error) {
	root, rel, err := Find(dir)
	if err != nil {
		return nil, err
	}
	var executables map[string]bool
	if goos == "windows" { // has no executable bit, so git keeps it only in the index
		executables = indexExecutables(root)
	}
	absent, missing := omit(root, rel), MissingSubmodules(root)
	var archive Archive
	writer := tar.NewWriter(&archive)
	entries := 0
	mark := func(name, id string) error {
		entries++
		relative, err := filepath.Rel(top, name)
		header := &tar.Header{Typeflag: tar.TypeDir, Name: path.Join(filepath.ToSlash(relative), ".git"), Mode: 0o755}
		if id != "" {
			header.Typeflag, header.Linkname = tar.TypeLink, id
		}
		return cmp.Or(err, writer.WriteHeader(header), filepath.SkipDir)
	}
	err = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		below, _ := filepath.Rel(dir, name)
		inRepository := path.Join(rel, filepath.ToSlash(below))
		switch id := known[inRepository]; {
		case err != nil && entry == nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || below != "." && absent(inRepository, true)):
			return filepath.SkipDir
		case err != nil:
			return err
		case entry.IsDir() && slices.ContainsFunc(missing, func(m string) bool { return sameDir(name, filepath.Join(root, m)) }):
			return mark(name, "")
		case entry.IsDir() && id != "" && below != ".":
			return mark(name, id)
		case entry.Name() == ".git":
			return nil
		case !entry.IsDir() && absent(inRepository, false):
			relative, err := filepath.Rel(top, name)
			archive.Omitted = append(archive.Omitted, filepath.ToSlash(relative))
			return err
		}
		if entries++; entries > maxEntries {
			return ErrTooLarge
		}
		return packEntry(writer, top, name, entry, executables[name], &archive.Buffer)
	})
	if err := errors.Join(err, writer.Close()); err != nil {
		return nil, fmt.Errorf("archive directory %s: %w", dir, err)
	}
	return &archive, nil
}

// sameDir reports whether name, which may be relative, is the absolute path dir.
func sameDir(name, dir string) bool {
	absolute, err := filepath.Abs(name)
	return err == nil && absolute == dir
}

func packEntry(writer *tar.Writer, dir, name string, entry fs.DirEntry, executable bool, archive *bytes.Buffer) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if link, err = os.Readlink(name); err != nil {
			return err
		}
	}
	if !info.Mode().IsRegular() && !info.IsDir() && link == "" {
		return nil // skip sockets and devices
	}
	if int64(archive.Len())+info.Size() > maxSize {
		return ErrTooLarge
	}

	header, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return err
	}
	relative, err := filepath.Rel(dir, name)
	if err != nil {
		return err
	}
	header.Name = filepath.ToSlash(relative)
	if executable {
		header.Mode |= 0o111
	}
	if err := writer.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(writer, file)
	return err
}
