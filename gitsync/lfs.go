package gitsync

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/config"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// Unusable is why a file or a submodule that a tree has gives no content. It lasts until
// somebody mends the repository.
type Unusable struct{ Text string }

func (u *Unusable) Error() string { return u.Text }

func unusable(format string, args ...any) error { return &Unusable{fmt.Sprintf(format, args...)} }

// pointer is what a tree has in place of a file that Git LFS keeps elsewhere.
type pointer struct {
	id   string // SHA-256 of the content, in hexadecimal
	size int64  // bytes
}

// Bytes of pointers, by git-lfs/docs/spec.md. Those of more than usual have
// lines of extensions.
const (
	maxPointer   = 1023
	usualPointer = 200
)

var pointerForm = lazyregexp.New(`^version https?://(?:git-lfs|hawser)\.github\.com/spec/v1\r?\n(?:[a-z0-9.-]+ [^\r\n]*\r?\n)*?oid sha256:([0-9a-f]{64})\r?\nsize ([0-9]{1,18})\r?\n?$`)

// readPointer reports whether a file is a pointer of Git LFS.
func readPointer(data []byte) (pointer, bool) {
	if len(data) > maxPointer || !bytes.HasPrefix(data, []byte("version ")) {
		return pointer{}, false
	}
	match := pointerForm.FindSubmatch(data)
	if match == nil {
		return pointer{}, false
	}
	size, err := strconv.ParseInt(string(match[2]), 10, 64)
	return pointer{string(match[1]), size}, err == nil
}

// holds reports whether data is what the pointer stands for.
func (p pointer) holds(data []byte) bool {
	sum := sha256.Sum256(data)
	return int64(len(data)) == p.size && hex.EncodeToString(sum[:]) == p.id
}

// largeFiles has the content of files that Git LFS keeps outside of trees.
type largeFiles interface {
	// get returns the content of a pointer. Address is what the tree says of
	// where it is, or empty.
	get(wanted pointer, address string) ([]byte, error)
}

// large is the content of a file whose pointer a tree has.
func (t *Tree) large(wanted pointer, limit int64) ([]byte, error) {
	if wanted.size > limit {
		return nil, fmt.Errorf("%w: %d bytes in Git LFS, the limit is %d", ErrTooLarge, wanted.size, limit)
	}
	if t.elsewhere == nil {
		return nil, unusable("is a Git LFS pointer whose content has not been fetched: run `git lfs pull` first")
	}
	address, err := t.largeAddress()
	if err != nil {
		return nil, err
	}
	data, err := t.elsewhere.get(wanted, address)
	if err == nil && !wanted.holds(data) {
		err = errors.New("its Git LFS object is corrupt: push it again with `git lfs push --all`")
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

// largeAddress is the LFS server that the repository's .lfsconfig names.
func (t *Tree) largeAddress() (string, error) {
	settings, err := t.gitConfig(".lfsconfig")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case errors.Is(err, errGitConfig):
		return "", unusable("is stored in Git LFS, but .lfsconfig is invalid: edit it with `git config --file=.lfsconfig`")
	case err != nil:
		return "", err
	}
	if address := settings.Section("lfs").Option("url"); address != "" {
		return address, nil
	}
	return settings.Section("remote").Subsection("origin").Option("lfsurl"), nil
}

var errGitConfig = errors.New("invalid git configuration")

// gitConfig reads a file in the format of git-config(1).
func (t *Tree) gitConfig(name string) (*config.Config, error) {
	_, entry, err := t.findOwn(name)
	if err != nil {
		return nil, err
	}
	if entry.IsDir() {
		return nil, errGitConfig
	}
	data, err := t.objects.read(plumbing.BlobObject, entry.hash, maxListing)
	if err != nil {
		return nil, err
	}
	settings := config.New()
	if config.NewDecoder(bytes.NewReader(bytes.TrimPrefix(data, []byte("\ufeff")))).Decode(settings) != nil {
		return nil, errGitConfig
	}
	return settings, nil
}

// localLarge reads the objects that Git LFS keeps in a repository of this
// machine.
type localLarge struct{ path string }

func (l localLarge) get(wanted pointer, _ string) ([]byte, error) {
	folder, _, err := findRepository(l.path)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(folder)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	name := filepath.Join("lfs", "objects", wanted.id[:2], wanted.id[2:4], wanted.id)
	info, err := root.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, missingLarge(l.path)
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() != wanted.size {
		return nil, fmt.Errorf("%s is not a regular file of the expected %d bytes: push it again with `git lfs push --all`", filepath.Join(folder, name), wanted.size)
	}
	return root.ReadFile(name)
}

func missingLarge(where string) error {
	return unusable("is stored in Git LFS, but %s does not have its content: run `git lfs push --all REMOTE` in the clone where it was committed, then push a commit that changes this stack", where)
}

// gitCrypt begins every file that git-crypt has encrypted.
var gitCrypt = []byte("\x00GITCRYPT\x00")

// content is what somebody sees who checks a blob out.
func (t *Tree) content(data []byte, limit int64) ([]byte, error) {
	if wanted, ok := readPointer(data); ok {
		return t.large(wanted, limit)
	}
	if bytes.HasPrefix(data, gitCrypt) {
		return nil, unusable("is encrypted by git-crypt, and the cluster does not have the key: take it out of git-crypt, and encrypt it with `gitswarm secret encrypt` instead")
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(data), limit)
	}
	return data, nil
}
