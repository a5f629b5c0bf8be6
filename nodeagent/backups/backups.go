// Package backups stores backups of other nodes' volumes as plain files, at STACK/VOLUME/ID under
// one directory, so that they can be read without gitswarm. Files are written atomically.
//
// The package has no retention policy; the managers decide what is stored and removed.
package backups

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

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Files is a directory of backup files, readable only by root.
type Files struct {
	Dir string // required; created with the first backup
}

// partialSuffix marks files that are still being written.
const partialSuffix = ".part"

// name returns the path of a backup relative to the backup directory.
func name(volume swarm.VolumeID, id string) (string, error) {
	stack, volumeName, found := strings.Cut(string(volume), "/")
	for _, part := range []string{stack, volumeName, id} {
		if !found || part == "" || strings.HasPrefix(part, ".") || strings.ContainsAny(part, "/\x00") {
			return "", fmt.Errorf("invalid backup name %q for volume %q", id, volume)
		}
	}
	return filepath.Join(stack, volumeName, id), nil
}

// Write stores a stream as a backup. After reading the whole stream, it calls the digest function
// to get the expected SHA-256 digest and verifies the data. A failed write leaves no partial file.
// Write fails before the disk is full.
func (f Files) Write(volume swarm.VolumeID, id string, from io.Reader, digest func() swarm.Digest) (size int64, err error) {
	name, err := name(volume, id)
	if err != nil {
		return 0, err
	}
	f.removeAbandoned()
	path := filepath.Join(f.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return 0, fmt.Errorf("store backup: %w", err)
	}
	file, err := os.OpenFile(path+partialSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, fmt.Errorf("store backup: %w", err)
	}
	defer os.Remove(file.Name()) // no-op after a successful rename
	_ = lock(file)               // where locks do not work, removeAbandoned deletes nothing

	sum := sha256.New()
	size, err = io.Copy(io.MultiWriter(reserveWriter{file}, sum), from)
	if err == nil && digestOf(sum) != digest() {
		err = errors.New("checksum mismatch: the received data differs from what was sent")
	}
	if err == nil {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return 0, fmt.Errorf("store backup: %w", err)
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return 0, fmt.Errorf("store backup: %w", err)
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) { // newly created directories must be durable too
		if err := atomicfile.SyncFolder(dir); err != nil || dir == filepath.Clean(f.Dir) {
			return size, err
		}
	}
}

// Read copies a backup to a stream and returns its digest.
func (f Files) Read(volume swarm.VolumeID, id string, to io.Writer) (swarm.Digest, error) {
	name, err := name(volume, id)
	if err != nil {
		return "", err
	}
	file, err := os.Open(filepath.Join(f.Dir, name))
	if err != nil {
		return "", fmt.Errorf("read backup: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(to, sum), file); err != nil {
		return "", fmt.Errorf("read backup: %w", err)
	}
	return digestOf(sum), nil
}

// Remove deletes a backup, its manifest and any partial file from an interrupted write. It returns
// nil if the backup does not exist.
func (f Files) Remove(volume swarm.VolumeID, id string) error {
	if err := f.remove(volume, id); err != nil {
		return err
	}
	return f.manifests().remove(volume, id)
}

func (f Files) remove(volume swarm.VolumeID, id string) error {
	name, err := name(volume, id)
	if err != nil {
		return err
	}
	path := filepath.Join(f.Dir, name)
	for _, file := range []string{path, path + partialSuffix} {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove backup: %w", err)
		}
	}
	for _, dir := range []string{filepath.Dir(path), filepath.Dir(filepath.Dir(path))} { // remove the parent directories if they are now empty
		err := os.Remove(dir)
		if err != nil && !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove backup: %w", err)
		}
	}
	return nil
}

func digestOf(sum hash.Hash) swarm.Digest {
	return swarm.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))
}
