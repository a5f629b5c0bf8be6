// Package checkout keeps files from git in a directory that containers write to. Like `git pull`, an update
// changes only what git has changed, and leaves other files alone. The package mounts nothing.
//
// A checkout has the layout of a volume, so that renaming it makes it one:
//
//	_data/               what containers see
//	git                  which files came from git, with their hashes
//	replaced/HASH/NAME   files that containers wrote, and that another version has replaced
//	journals/NAME/       the journals of an SQLite database that is mounted as a single file
//
// The functions are not safe for concurrent use on one checkout.
package checkout

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	dataDir     = "_data"
	recordFile  = "git"
	replacedDir = "replaced"
	stagingDir  = "staging"
)

// A Part is one revision of a mounted file or directory.
type Part struct {
	Subpath string       `json:"subpath"`          // in the checkout; "." is all of it
	Content swarm.Digest `json:"content"`          // see swarm.File
	Source  string       `json:"source,omitempty"` // a copy that nothing modifies; empty if it has no files
	IsFile  bool         `json:"is_file,omitempty"`

	Running bool `json:"-"` // its container runs already, so the paths of its mounts must stay valid
}

// Nothing is the revision in which git has no files.
var Nothing = Part{Subpath: ".", Content: "nothing"}

// entry is a file or a symbolic link of git.
type entry struct {
	Name    []byte            `cbor:"1,keyasint"` // it need not be UTF-8
	Hash    string            `cbor:"2,keyasint"`
	Mode    fs.FileMode       `cbor:"3,keyasint"`
	Version unwritten.Version `cbor:"4,keyasint,omitempty"` // of its copy in the checkout, before any write
}

type record struct {
	Parts   map[string]swarm.Digest `cbor:"1,keyasint"` // by subpath; empty if the files there may be of another revision
	Single  map[string]bool         `cbor:"2,keyasint"` // the parts that are files
	Entries []entry                 `cbor:"3,keyasint"`

	files map[string]entry
}

func load(dir string) (*record, error) {
	r := &record{Parts: map[string]swarm.Digest{}, Single: map[string]bool{}, files: map[string]entry{}}
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = codec.Decode(data, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read which files of %s are from git: %w", dir, err)
	}
	for _, e := range r.Entries {
		r.files[string(e.Name)] = e
	}
	return r, nil
}

func (r *record) save(dir string) error {
	r.Entries = r.Entries[:0]
	for _, name := range sorted(r.files) {
		r.Entries = append(r.Entries, r.files[name])
	}
	data, err := codec.Encode(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, recordFile), data, atomicfile.Options{})
}

// HasGitFiles reports whether a volume has been a checkout.
func HasGitFiles(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, recordFile))
	return err == nil
}

// Has reports whether a part is the last that a checkout got at its subpath.
func Has(dir string, part Part) bool {
	r, err := load(dir)
	return err == nil && r.Parts[part.Subpath] == part.Content
}

// IsReadyFor reports whether a container can be created on a checkout before it gets the container's revision.
// The part must exist, and no link may decide where one of the container's other mounts is.
func IsReadyFor(dir string, part Part, mountPoints []string) bool {
	isLink := func(path string) bool {
		_, err := os.Readlink(path)
		return err == nil
	}
	for _, name := range mountPoints {
		for ; name != part.Subpath && name != "."; name = filepath.Dir(name) {
			if isLink(filepath.Join(dir, dataDir, name)) || isLink(part.path(name)) {
				return false
			}
		}
	}
	_, err := os.Lstat(filepath.Join(dir, dataDir, part.Subpath))
	return err == nil
}

// IsContent reports whether a file has the content of a blob.
func IsContent(path string, blob swarm.Digest) bool {
	hash, err := hashOf(path)
	return err == nil && "sha256:"+hash == string(blob)
}

// contains reports whether name is sub or below it.
func contains(sub, name string) bool {
	return sub == "." || name == sub || strings.HasPrefix(name, sub+"/")
}

// scan returns the part's files by their paths in the checkout.
func (p Part) scan() (map[string]entry, error) {
	files := map[string]entry{}
	if p.Source == "" {
		return files, nil
	}
	err := filepath.WalkDir(p.Source, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		name := filepath.Join(p.Subpath, path[len(p.Source):])
		hash, err := hashOf(path)
		files[name] = entry{Name: []byte(name), Hash: hash, Mode: info.Mode()}
		return err
	})
	return files, err
}

// path returns where Source has a file of the checkout.
func (p Part) path(name string) string {
	if p.Subpath == "." {
		return filepath.Join(p.Source, name)
	}
	return filepath.Join(p.Source, name[len(p.Subpath):])
}

// hashOf returns the SHA-256 of a file's content, or another hash for a link.
func hashOf(path string) (string, error) {
	sum := sha256.New()
	if target, err := os.Readlink(path); err == nil {
		return fmt.Sprintf("%x-link", sha256.Sum256([]byte(target))), nil
	}
	file, err := openFile(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = io.Copy(sum, file)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// openFile opens a regular file, and nothing that a container may have put in its place.
func openFile(path string) (*os.File, error) {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a regular file", path))
	}
	return os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
}

// Fits reports whether a part can be added to a checkout without changing the files of its other parts.
func Fits(dir string, part Part) (bool, error) {
	r, err := load(dir)
	if err != nil {
		return false, err
	}
	if content := r.Parts[part.Subpath]; content != "" {
		return content == part.Content, nil
	}
	files, err := part.scan()
	if err != nil {
		return false, err
	}
	for name, e := range r.files {
		if contains(part.Subpath, name) && files[name].Hash != e.Hash {
			return false, nil
		}
	}
	for name := range files {
		for sub := range r.Parts {
			if _, known := r.files[name]; !known && contains(sub, name) {
				return false, nil
			}
		}
	}
	return true, nil
}

// Create makes an empty, unwritten checkout.
func Create(dir string) error {
	data := filepath.Join(dir, dataDir)
	err := errors.Join(os.MkdirAll(data, 0o711), os.Chmod(data, 0o755)) // whatever the umask is
	return cmp.Or(err, unwritten.MarkSources(dir))
}
