package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"

	"github.com/gitswarm/gitswarm/gitsync/internal/repack"
	"github.com/gitswarm/gitswarm/internal/security/seal"
)

const (
	// maxPacks is how many packs a store may have before a fetch compacts it.
	maxPacks = 32

	// derivedKept is how long the commits of a plan, preview or build are held after it last fetched.
	derivedKept = time.Hour

	// A pack is not rewritten if it has at least 1/largeShare of the store's bytes, and at most 1/unusedShare of
	// it is unused.
	largeShare, unusedShare = 8, 4
)

// sweep forgets the holders that are not in keep and have not been used lately, and frees their objects.
func (s *store) sweep(ctx context.Context, keep map[string]bool) error {
	if err := s.open(); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	m := s.state.Load()
	next := m.withPacks()
	maps.DeleteFunc(next.Holders, func(name string, h holding) bool { return !keep[name] && time.Since(h.Used) > derivedKept })
	if len(next.Holders) == len(m.Holders) && len(m.Packs) <= maxPacks {
		return nil
	}
	return s.rewrite(ctx, next)
}

// compact merges small packs, and drops the objects that no held commit needs.
func (s *store) compact(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.rewrite(ctx, s.state.Load())
}

// rewrite saves a manifest with compacted packs. The old ones are removed last, so a crash loses nothing.
func (s *store) rewrite(ctx context.Context, m *manifest) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("compact git objects: %w", err)
		}
	}()
	defer recovered(&err)
	wanted, err := s.needed(ctx, m)
	if err != nil {
		return err
	}
	var packs []storedPack
	for _, name := range m.Packs {
		p, err := s.openPack(name)
		if err != nil {
			s.suspect.Store(true)
			return err
		}
		defer p.file.Close()
		packs = append(packs, p)
	}
	kept, selections, err := choosePacks(packs, wanted)
	if err != nil {
		return err
	}
	next := &manifest{Packs: kept, Holders: m.Holders, Partial: m.Partial}
	if len(selections) > 0 {
		name, err := writePack(s.keyring, s.packFolder(), func(f *seal.File) (*idxfile.MemoryIndex, error) {
			return repack.Write(ctx, f, selections)
		})
		if err != nil {
			return err
		}
		next = next.withPacks(name)
	}
	if err := s.save(next); err != nil {
		return err
	}
	s.removePacks(slices.DeleteFunc(slices.Clone(m.Packs), func(name string) bool { return slices.Contains(next.Packs, name) }))
	return nil
}

// needed returns the objects of all held commits.
func (s *store) needed(ctx context.Context, m *manifest) (repack.Set, error) {
	all, visited := repack.Set{}, map[plumbing.Hash]bool{}
	mark := func(_ string, entry Entry) error {
		all[entry.hash] = true
		return nil
	}
	for _, h := range m.Holders {
		var marked *Tree
		for _, held := range h.Commits {
			commit, err := s.objects.commit(byItself, held.id())
			if err != nil {
				return nil, err
			}
			all[held.id()], all[commit.Tree.root] = true, true
			for _, tag := range s.objects.tagChain(plumbing.NewHash(held.Tag)) {
				all[tag] = true
			}
			w := walker{ctx: ctx, tree: commit.Tree, other: marked, visit: mark, once: visited}
			if err := w.run(); err != nil {
				return nil, err
			}
			marked = commit.Tree
		}
	}
	return all, nil
}

type storedPack struct {
	*repack.Pack
	name string
	size int64
	file io.Closer
}

func (s *store) openPack(name string) (p storedPack, err error) {
	files := openSealed(s.packFolder(), s.keyring)
	indexFile, err := files.Open(name + ".idx")
	if err != nil {
		return p, err
	}
	index := idxfile.NewMemoryIndex()
	if err := errors.Join(idxfile.NewDecoder(indexFile).Decode(index), indexFile.Close()); err != nil {
		return p, err
	}
	file, err := files.Open(name + ".pack")
	if err != nil {
		return p, err
	}
	p.name, p.file = name, file
	if p.size, err = file.Seek(0, io.SeekEnd); err == nil {
		p.Pack, err = repack.Open(file, p.size, index)
	}
	if err != nil {
		return p, errors.Join(err, file.Close())
	}
	return p, nil
}

// choosePacks returns the packs that stay as they are, and what is needed of the others. It changes wanted.
func choosePacks(packs []storedPack, wanted repack.Set) (kept []string, selections []repack.Selection, err error) {
	var total int64
	for _, p := range packs {
		total += p.size
	}
	for _, p := range slices.SortedStableFunc(slices.Values(packs), func(a, b storedPack) int { return cmp.Compare(b.size, a.size) }) {
		if p.size < total/largeShare {
			break
		}
		used, err := p.Select(wanted, repack.Set{})
		if err != nil {
			return nil, nil, err
		}
		if p.size-used.Size() <= p.size/unusedShare {
			kept = append(kept, p.name)
			used.RemoveFrom(wanted)
		}
	}
	// Newer packs come first. Otherwise each version of a file would stay as the delta base of the next.
	selected := repack.Set{}
	for _, p := range slices.Backward(packs) {
		if slices.Contains(kept, p.name) {
			continue
		}
		part, err := p.Select(wanted, selected)
		if err != nil {
			return nil, nil, err
		}
		if part.Size() > 0 {
			selections = append(selections, part)
		}
	}
	return kept, selections, nil
}
