package gitsync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/pack"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// A store keeps the objects of one remote repository, for all sources that follow it and for their plans,
// previews and builds. These are its holders. They share objects, but not trust: a holder gets a commit only
// after the server has named it or sent it to that holder.
//
//	DIR/manifest.json
//	DIR/objects/pack/pack-….{pack,idx}, sealed
//
// Fetches run at the same time, so that a slow pull request does not delay a deployment.
type store struct {
	dir     string
	keyring *seal.Keyring
	objects *objects

	writing sync.Mutex               // held to change the manifest, but never while waiting for a server
	state   atomic.Pointer[manifest] // nil until the store is opened
	suspect atomic.Bool              // a reader has met an object that is missing or damaged

	cloning chan struct{} // has a value while an empty store is filled

	server    atomic.Pointer[promisor]
	unfetched atomic.Pointer[unfetched] // the last failure
	readAhead readAhead

	pinning     sync.Mutex                    // held while a submodule's commit is fetched
	unavailable map[plumbing.Hash]unavailable // pinned commits of a submodule
}

const storeRemedy = "it will be fetched again automatically"

func newStore(dir string, keyring *seal.Keyring, facts *objectCache) *store {
	s := &store{dir: dir, keyring: keyring, cloning: make(chan struct{}, 1)}
	s.objects = openObjects(openSealed(dir, keyring), storeRemedy)
	s.objects.damaged = func() { s.suspect.Store(true) }
	s.objects.facts, s.objects.indexed, s.objects.promisor = facts, true, s
	return s
}

func (s *store) packFolder() string { return filepath.Join(s.dir, "objects", "pack") }

// save replaces the manifest. The caller holds writing.
func (s *store) save(m *manifest) error {
	data, err := json.Marshal(m)
	if err == nil {
		err = atomicfile.WriteFile(filepath.Join(s.dir, manifestFile), data)
	}
	if err != nil {
		return fmt.Errorf("store objects: %w", err)
	}
	s.state.Store(m)
	return nil
}

// receive writes a pack from a server, and returns its path without extension. Until add moves it into the
// store, it has a directory of its own: a compaction may meanwhile remove an identical pack.
func (s *store) receive(ctx context.Context, sent io.Reader, limit int64) (string, error) {
	dir, err := os.MkdirTemp(s.dir, incoming)
	if err != nil {
		return "", fmt.Errorf("store objects: %w", err)
	}
	name, err := receivePack(ctx, s.keyring, dir, sent, limit, s.deltaBase)
	if err != nil {
		_ = os.RemoveAll(dir) // what remains is removed by the next process
	}
	return filepath.Join(dir, name), err
}

// moveIn moves a received pack among the others, and returns its name. The caller holds writing.
func (s *store) moveIn(received string) (string, error) {
	dir, name := filepath.Split(received)
	defer os.RemoveAll(dir)
	for _, file := range []string{name + ".idx", name + ".pack"} {
		if err := os.Rename(filepath.Join(dir, file), filepath.Join(s.packFolder(), file)); err != nil {
			return "", err
		}
		if err := resealFile(s.keyring, s.packFolder(), file); err != nil { // the data key may have changed during the transfer
			return "", err
		}
	}
	return name, atomicfile.SyncFolder(s.packFolder())
}

// deltaBase implements pack.Kept.
func (s *store) deltaBase(id plumbing.Hash) (plumbing.ObjectType, []byte, error) {
	return s.objects.any(id, pack.MaxBase)
}

// An arrival is a commit that a server has given to a holder, with the packs that were missing for it.
type arrival struct {
	holder      string
	branch      string
	commit, tag plumbing.Hash
	packs       []string      // as receive returns them
	partial     bool          // files may be missing
	ancestorOf  plumbing.Hash // optional: the server has only sent the history of this commit
}

// add checks that a commit can be read, and makes it the holder's newest.
func (s *store) add(ctx context.Context, a arrival) (*Commit, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.admit(ctx, a)
}

// admit is add for the holder of writing.
func (s *store) admit(ctx context.Context, a arrival) (*Commit, error) {
	m := s.state.Load()
	next, err := s.withPacks(m, a.packs...)
	if err != nil {
		return nil, err
	}
	commit, err := s.readable(ctx, m, a)
	if err != nil {
		return nil, errors.Join(err, s.save(next)) // the next compaction removes the packs
	}
	held := heldCommit{ID: a.commit.String(), Partial: a.partial && !m.has(a.commit, false)}
	if !a.tag.IsZero() {
		held.Tag = a.tag.String()
	}
	before := m.Holders[a.holder]
	if len(a.packs) == 0 && time.Since(before.Used) < derivedKept/2 && before.Commits[0] == held {
		return commit, nil
	}
	return commit, s.save(next.withCommit(a.holder, held, time.Now()))
}

// withPacks makes received packs readable, and returns a manifest that lists them.
func (s *store) withPacks(m *manifest, received ...string) (*manifest, error) {
	var names []string
	for _, path := range received {
		name, err := s.moveIn(path)
		if err != nil {
			return nil, fmt.Errorf("store objects: %w", err)
		}
		names = append(names, name)
	}
	if len(names) > 0 {
		s.objects.refresh()
	}
	return m.withPacks(names...), nil
}

// readable opens an arrival's commit if nothing of it is missing. It checks only what differs from a held one.
func (s *store) readable(ctx context.Context, m *manifest, a arrival) (*Commit, error) {
	sent := s.objects.contains(a.commit)
	if sent && !a.ancestorOf.IsZero() {
		known, _ := s.objects.history(maxHistory, a.ancestorOf) // empty after an error
		_, sent = known[a.commit]
	}
	if !sent {
		return nil, fmt.Errorf("commit %s: %w: %s", a.commit, errDamaged, storeRemedy)
	}
	commit, err := s.objects.commit(a.branch, a.commit)
	if err != nil || m.has(a.commit, a.partial) {
		return commit, err
	}
	var checked *Tree
	if haves := m.haves(a.holder, a.partial); len(haves) > 0 {
		if similar, err := s.objects.commit(byItself, haves[0]); err == nil {
			checked = similar.Tree
		}
	}
	return commit, commit.Tree.check(ctx, checked, a.partial)
}

// awaitClone makes the fetches of an empty store take turns, so that only the first one transfers everything.
func (s *store) awaitClone(ctx context.Context) (done func(), err error) {
	if len(s.state.Load().Holders) > 0 {
		return func() {}, nil
	}
	select {
	case s.cloning <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if len(s.state.Load().Holders) > 0 {
		<-s.cloning
		return func() {}, nil
	}
	return func() { <-s.cloning }, nil
}

// removePacks deletes packs that the manifest no longer lists.
func (s *store) removePacks(names []string) {
	s.objects.mu.Lock()
	defer s.objects.mu.Unlock()
	for _, name := range names { // a file that remains is removed by the next process
		_ = os.Remove(filepath.Join(s.packFolder(), name+".pack"))
		_ = os.Remove(filepath.Join(s.packFolder(), name+".idx"))
	}
	s.objects.refreshLocked()
	clear(s.objects.folders) // they would seem to be stored
	s.objects.held, s.objects.largest = 0, 0
}
