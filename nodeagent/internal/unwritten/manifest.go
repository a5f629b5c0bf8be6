package unwritten

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Manifest describes the files and symbolic links of a directory.
type Manifest struct {
	Files   map[string]Version // by relative path
	Sources bool               // it leaves out build output
}

// A Version differs whenever a file's content or a link's target does.
type Version string

// mountPoint is the Version of a file that is empty or missing.
const mountPoint Version = "mount point"

// The optional first line and the last line of a stored manifest. One that a power cut has truncated lacks the last.
const (
	sourcesLine = "sources\n"
	endLine     = "end\n"
)

// VersionOf returns the version of a file or a link, or "" if there is neither.
func VersionOf(path string) Version {
	v, _ := versionOf(path)
	return v
}

func versionOf(path string) (Version, error) {
	switch info, err := os.Lstat(path); {
	case err != nil:
		return "", err
	case info.Mode().Type() == fs.ModeSymlink:
		target, err := os.Readlink(path)
		return Version(strconv.Quote(target)), err
	case info.Mode().IsRegular():
		return Version(fmt.Sprintf("%d %d", info.Size(), info.ModTime().UnixNano())), nil
	}
	return "", nil
}

// WithHash returns a version that a file keeps for as long as its content has the given SHA-256, even if it is
// touched or rewritten. The entrypoint of nginx, for example, touches its configuration.
func (v Version) WithHash(hash string) Version { return v + hashSeparator + Version(hash) }

const hashSeparator = " sha256:"

// matches reports whether a file, whose version is now, still has the version v.
func (v Version) matches(path string, now Version) bool {
	plain, hash, hashed := strings.Cut(string(v), hashSeparator)
	if v == now || plain == string(now) {
		return true
	}
	if size, _, _ := strings.Cut(plain, " "); !hashed || !strings.HasPrefix(string(now), size+" ") {
		return false
	}
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, file)
	return err == nil && hex.EncodeToString(sum.Sum(nil)) == hash
}

// IsEmptyFile reports whether the version is that of a file without content.
func (v Version) IsEmptyFile() bool { return strings.HasPrefix(string(v), "0 ") || v == mountPoint }

func isPIDFile(name string) bool { return filepath.Ext(name) == ".pid" }

// Counts reports whether the manifest covers a file.
func (m Manifest) Counts(name string) bool {
	isOutput := filepath.Ext(name) == ".pyc" || slices.ContainsFunc(strings.Split(filepath.Dir(name), "/"), swarm.IsBuildOutput)
	return !isPIDFile(name) && (!m.Sources || !isOutput)
}

// Set enters the version of a file. The empty version removes the file.
func (m Manifest) Set(name string, v Version) {
	if v == "" {
		delete(m.Files, name)
	} else if m.Counts(name) {
		m.Files[name] = v
	}
}

// walk calls visit with each file and link below dir that counts, until it returns an error.
func (m Manifest) walk(dir string, visit func(name string, v Version) error) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if path == dir {
			return err
		}
		var v Version
		name := path[len(dir)+1:]
		switch {
		case err != nil:
		case entry.IsDir() && m.Sources && swarm.IsBuildOutput(name):
			return fs.SkipDir
		case !entry.IsDir() && m.Counts(name):
			v, err = versionOf(path)
		}
		if v == "" || err != nil {
			return ignoreRemoved(err)
		}
		return visit(name, v)
	})
}

func ignoreRemoved(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// List returns the manifest of a directory, whose path must be clean.
func List(dir string) (m Manifest, err error) {
	err = m.list(dir)
	return m, err
}

func (m *Manifest) list(dir string) error {
	m.Files = map[string]Version{}
	return m.walk(dir, func(name string, v Version) error {
		m.Files[name] = v
		return nil
	})
}

var errDiffers = errors.New("file differs from the manifest")

// describes stops at the first difference, so its cost does not grow with what was written.
func (m Manifest) describes(dir string) bool {
	missing := 0
	for _, v := range m.Files {
		if v != mountPoint {
			missing++
		}
	}
	err := m.walk(dir, func(name string, v Version) error {
		switch want := m.Files[name]; {
		case want.matches(filepath.Join(dir, name), v):
			missing--
		case want != mountPoint || !v.IsEmptyFile():
			return errDiffers
		}
		return nil
	})
	return err == nil && missing == 0
}

// Save replaces a file with the manifest, without syncing it. Each line has a quoted path and a version, because
// JSON would alter names that are not UTF-8.
func (m Manifest) Save(file string) error {
	var text bytes.Buffer
	if m.Sources {
		text.WriteString(sourcesLine)
	}
	for _, name := range slices.Sorted(maps.Keys(m.Files)) {
		fmt.Fprintf(&text, "%q\t%s\n", name, m.Files[name])
	}
	text.WriteString(endLine)
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, text.Bytes()) {
		return nil // this also works on a full disk
	}
	if err := os.WriteFile(file+".new", text.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// Load reads what Save has written.
func Load(file string) (Manifest, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return Manifest{}, err
	}
	text, complete := strings.CutSuffix(string(data), endLine)
	if !complete {
		return Manifest{}, fmt.Errorf("read %s: truncated", file)
	}
	m := Manifest{Files: map[string]Version{}}
	text, m.Sources = strings.CutPrefix(text, sourcesLine)
	for line := range strings.Lines(text) {
		quoted, v, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		name, err := strconv.Unquote(quoted)
		if err != nil {
			return Manifest{}, fmt.Errorf("read %s: %w", file, err)
		}
		m.Files[name] = Version(v)
	}
	return m, nil
}
