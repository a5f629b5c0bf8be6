package blobs

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	shaPrefix  = "sha256:"
	secretMark = "hmac-" // begins the file names of secrets
	tempDir    = "tmp"
)

// sealContext binds sealed files to their purpose; their name is verified by
// the content itself.
var sealContext = []byte("gitswarm blob")

// prepare makes the folders and removes unfinished files.
func prepare(dir string) error {
	temp := filepath.Join(dir, tempDir)
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	if err := os.MkdirAll(temp, 0o700); err != nil {
		return err
	}
	return makeFolders(dir)
}

// makeFolders makes the folders 00 to ff once, so that no Put has to wait for
// a new folder to be safe on disk.
func makeFolders(dir string) error {
	made := false
	for i := range 256 {
		err := os.Mkdir(filepath.Join(dir, fmt.Sprintf("%02x", i)), 0o700)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		made = made || err == nil
	}
	if !made {
		return nil
	}
	return atomicfile.SyncFolder(dir)
}

// path is where content of that name lies: DIR/2 hex/64 hex, or
// DIR/2 hex/hmac-64 hex.
func (b *Blobs) path(digest swarm.Digest) (string, error) {
	mark := ""
	sum, ok := strings.CutPrefix(string(digest), shaPrefix)
	if !ok {
		if sum, ok = strings.CutPrefix(string(digest), seal.SecretPrefix); ok {
			mark = secretMark
		}
	}
	if raw, err := hex.DecodeString(sum); !ok || err != nil || len(raw) != 32 || sum != strings.ToLower(sum) {
		return "", fmt.Errorf("%q is not a valid digest", digest)
	}
	return filepath.Join(b.dir, sum[:2], mark+sum), nil
}

// digest is the inverse of path.
func (b *Blobs) digest(path string) (swarm.Digest, bool) {
	name := filepath.Base(path)
	digest := swarm.Digest(shaPrefix + name)
	if sum, ok := strings.CutPrefix(name, secretMark); ok {
		digest = swarm.Digest(seal.SecretPrefix + sum)
	}
	at, err := b.path(digest)
	return digest, err == nil && at == path
}

// hasher computes the digest of what is written to it.
type hasher struct {
	hash.Hash
	prefix string
}

// hasher returns a hasher for digests of the same kind.
func (b *Blobs) hasher(like swarm.Digest) hasher {
	if strings.HasPrefix(string(like), seal.SecretPrefix) {
		return hasher{b.keyring.SecretHash(), seal.SecretPrefix}
	}
	return hasher{sha256.New(), shaPrefix}
}

func (n hasher) digest() swarm.Digest {
	return swarm.Digest(n.prefix + hex.EncodeToString(n.Sum(nil)))
}

var errContent = errors.New("content does not match digest")

// readFile decrypts a file into to. Only at the end it is known whether the content
// matches the digest.
func (b *Blobs) readFile(path string, digest swarm.Digest, to io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := b.keyring.NewReader(f, sealContext)
	if err != nil {
		return err
	}
	name := b.hasher(digest)
	if _, err := io.Copy(io.MultiWriter(name, to), io.LimitReader(r, MaxSize+1)); err != nil {
		return err
	}
	if name.digest() != digest {
		return errContent
	}
	return nil
}

// writeTemp encrypts what fill writes into a temporary file, which rename makes a blob.
func (b *Blobs) writeTemp(fill func(to io.Writer) error) (path string, err error) {
	temp, err := os.CreateTemp(filepath.Join(b.dir, tempDir), "put-*")
	if err != nil {
		return "", err
	}
	defer func() {
		if err = errors.Join(err, temp.Close()); err != nil {
			os.Remove(temp.Name())
		}
	}()
	sealed, err := b.keyring.NewWriter(temp, sealContext)
	if err != nil {
		return "", err
	}
	if err := fill(&limitedWriter{to: sealed, left: MaxSize}); err != nil {
		return "", err
	}
	if err := sealed.Close(); err != nil {
		return "", err
	}
	return temp.Name(), temp.Sync()
}

// rename gives a temporary file its final name, on disk.
func rename(temp, path string) error {
	if err := os.Rename(temp, path); err != nil {
		os.Remove(temp)
		return err
	}
	return atomicfile.SyncFolder(filepath.Dir(path))
}

// limitedWriter refuses more than so many bytes.
type limitedWriter struct {
	to   io.Writer
	left int
}

// Write implements io.Writer.
func (b *limitedWriter) Write(p []byte) (int, error) {
	if len(p) > b.left {
		return 0, errTooLarge
	}
	b.left -= len(p)
	return b.to.Write(p)
}

var errTooLarge = fmt.Errorf("size exceeds the limit of %d bytes", MaxSize)

// diskFullError reports a write that failed for lack of space. It omits the name of the temporary
// file, which differs on every attempt and would make each retry look like a new problem.
type diskFullError struct{ errno syscall.Errno }

func (e diskFullError) Error() string {
	return "a manager's disk is full (" + e.errno.Error() + "). Free up space; commits are then retried, but a command has to be repeated"
}

func (e diskFullError) Unwrap() error { return e.errno }

// remedy replaces an error caused by a full disk with a diskFullError.
func remedy(err error) error {
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		if errors.Is(err, errno) {
			return diskFullError{errno}
		}
	}
	return err
}
