package unwritten

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// manifest maps the paths of a directory's files and symbolic links to their versions.
type manifest map[string]version

// version differs whenever a file's content or a link's target does.
type version string

// endOfManifest is the last line of a stored manifest. One that a power cut has truncated lacks it.
const endOfManifest = "end\n"

func isPIDFile(name string) bool { return filepath.Ext(name) == ".pid" }

// walk calls visit with each file and link below dir, until it returns an error.
func walk(dir string, visit func(name string, v version) error) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var v version
		if err == nil {
			v, err = versionOf(path, entry)
		}
		if removed := errors.Is(err, fs.ErrNotExist) && path != dir; removed {
			return nil
		}
		if err != nil || v == "" {
			return err
		}
		return visit(path[len(dir)+1:], v)
	})
}

// versionOf returns "" for an entry that does not count.
func versionOf(path string, entry fs.DirEntry) (version, error) {
	switch {
	case isPIDFile(path):
	case entry.Type() == fs.ModeSymlink:
		target, err := os.Readlink(path)
		return version(strconv.Quote(target)), err
	case entry.Type().IsRegular():
		info, err := entry.Info()
		if err != nil {
			return "", err
		}
		return version(fmt.Sprintf("%d %d", info.Size(), info.ModTime().UnixNano())), nil
	}
	return "", nil
}

func list(dir string) (manifest, error) {
	files := manifest{}
	return files, walk(dir, func(name string, v version) error {
		files[name] = v
		return nil
	})
}

var errDiffers = errors.New("file differs from the manifest")

// describes stops at the first difference, so its cost does not grow with what was written.
func (m manifest) describes(dir string) bool {
	found := 0
	err := walk(dir, func(name string, v version) error {
		if m[name] != v {
			return errDiffers
		}
		found++
		return nil
	})
	return err == nil && found == len(m)
}

// save writes lines with a quoted path and a version. JSON would alter names that are not UTF-8.
func (m manifest) save(file string) error {
	var text bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&text, "%q\t%s\n", name, m[name])
	}
	text.WriteString(endOfManifest)
	if err := os.WriteFile(file+".new", text.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

func load(file string) (manifest, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	text, complete := strings.CutSuffix(string(data), endOfManifest)
	if !complete {
		return nil, fmt.Errorf("read %s: truncated", file)
	}
	files := manifest{}
	for line := range strings.Lines(text) {
		quoted, v, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		name, err := strconv.Unquote(quoted)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		files[name] = version(v)
	}
	return files, nil
}
