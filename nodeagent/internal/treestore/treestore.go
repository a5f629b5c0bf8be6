// Package treestore keeps the directories that a node's containers mount from a repository. It unpacks
// each blob of a filetree once, and assembles large directories from hard links, so a new version costs
// only the download and the disk space of what changed. It mounts nothing.
//
//	parts/HEX/list   an index, or a pack's entries without the contents of files
//	parts/HEX/N      the pack's file number N
//	trees/HEX/root   a directory, which nothing may modify
//	trees/HEX/parts  the parts that it was made from
//
// A tree is synced to disk before it gets its name. Parts that no tree lists may be incomplete after
// a power loss, so Open deletes them.
package treestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/moby/locker"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/swarm"
)

// parallelDownloads is how many packs of one tree are downloaded at a time.
const parallelDownloads = 4

// A Store is safe for concurrent use.
type Store struct {
	dir      string
	pulling  sync.RWMutex  // Sweep holds it for writing
	creating locker.Locker // by path
}

// Open uses dir, which is created with the first tree.
func Open(dir string) (*Store, error) {
	s := &Store{dir: dir}
	if err := os.RemoveAll(filepath.Join(dir, "tmp")); err != nil {
		return nil, fmt.Errorf("remove incomplete directories: %w", err)
	}
	return s, s.Sweep(func(swarm.Digest) bool { return true }, time.Now().Add(time.Hour))
}

func (s *Store) path(kind string, digest swarm.Digest) string {
	return filepath.Join(s.dir, kind, filepath.Base(strings.TrimPrefix(string(digest), "sha256:")))
}

// Path returns the directory of a tree that has been pulled.
func (s *Store) Path(root swarm.Digest) string { return filepath.Join(s.path("trees", root), "root") }

// Pull makes a tree available. It calls get only for the blobs that the store lacks.
func (s *Store) Pull(ctx context.Context, root swarm.Digest, get filetree.Getter) error {
	s.pulling.RLock()
	defer s.pulling.RUnlock()
	return s.create(s.path("trees", root), func(dir string) error {
		var packs []filetree.Pack
		var parts []string
		err := filetree.Walk(ctx, s.caching(get), root, func(digest swarm.Digest, index filetree.Index) {
			packs, parts = append(packs, index.Packs...), append(parts, string(digest))
		})
		if err != nil {
			return err
		}
		downloads, downloading := errgroup.WithContext(ctx)
		downloads.SetLimit(parallelDownloads)
		for _, pack := range packs {
			parts = append(parts, string(pack.Digest))
			downloads.Go(func() error {
				return s.create(s.path("parts", pack.Digest), func(dir string) error { return unpack(downloading, dir, pack, get) })
			})
		}
		if err := downloads.Wait(); err != nil {
			return err
		}
		if err := s.assemble(ctx, filepath.Join(dir, "root"), packs); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, "parts"), []byte(strings.Join(parts, "\n")), 0o600); err != nil {
			return err
		}
		return syncFilesystem(dir)
	})
}

// caching keeps the indexes that get returns.
func (s *Store) caching(get filetree.Getter) filetree.Getter {
	return func(ctx context.Context, digest swarm.Digest) ([]byte, error) {
		part := s.path("parts", digest)
		err := s.create(part, func(dir string) error {
			data, err := get(ctx, digest)
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(dir, "list"), data, 0o600)
		})
		if err != nil {
			return nil, err
		}
		return os.ReadFile(filepath.Join(part, "list"))
	}
}

// create atomically creates a directory with what fill writes. If it exists, it only renews its time.
func (s *Store) create(path string, fill func(dir string) error) error {
	s.creating.Lock(path)
	defer func() { _ = s.creating.Unlock(path) }() // fails only for a name that is not locked
	if err := os.Chtimes(path, time.Time{}, time.Now()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temp, err := s.tempDir()
	if err != nil {
		return err
	}
	if err = fill(temp); err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temp))
	}
	return nil
}

func (s *Store) tempDir() (string, error) {
	parent := filepath.Join(s.dir, "tmp")
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "")
}

func syncFilesystem(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return unix.Syncfs(int(file.Fd()))
}

// Sweep deletes the trees that are not live, and the parts that no tree needs, unless they were pulled
// after the given time. It does nothing during a pull.
func (s *Store) Sweep(live func(swarm.Digest) bool, before time.Time) error {
	if !s.pulling.TryLock() {
		return nil
	}
	trash, err := s.discardUnused(live, before)
	s.pulling.Unlock()
	for _, dir := range trash {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		return fmt.Errorf("remove unused directories: %w", err)
	}
	return nil
}

// discardUnused renames what Sweep deletes. Renaming needs no new inode, so it works on a full disk.
func (s *Store) discardUnused(live func(swarm.Digest) bool, before time.Time) (trash []string, err error) {
	needed := map[swarm.Digest]bool{}
	for _, kind := range []string{"trees", "parts"} {
		entries, err := os.ReadDir(filepath.Join(s.dir, kind))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return trash, err
		}
		for _, entry := range entries {
			digest := swarm.Digest("sha256:" + entry.Name())
			used := needed[digest]
			if kind == "trees" {
				used = live(digest)
			}
			switch {
			case !used && !modifiedAfter(entry, before):
				dir := filepath.Join(s.dir, fmt.Sprintf("tmp/%s-%s", kind, entry.Name()))
				trash = append(trash, dir)
				err = errors.Join(os.MkdirAll(filepath.Dir(dir), 0o700), os.Rename(s.path(kind, digest), dir))
			case kind == "trees":
				err = s.markParts(digest, needed)
			}
			if err != nil {
				return trash, err
			}
		}
	}
	return trash, nil
}

func modifiedAfter(entry fs.DirEntry, t time.Time) bool {
	info, err := entry.Info()
	return err != nil || info.ModTime().After(t)
}

func (s *Store) markParts(root swarm.Digest, needed map[swarm.Digest]bool) error {
	list, err := os.ReadFile(filepath.Join(s.path("trees", root), "parts"))
	for part := range strings.FieldsSeq(string(list)) {
		needed[swarm.Digest(part)] = true
	}
	return err
}
