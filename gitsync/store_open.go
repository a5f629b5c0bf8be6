package gitsync

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// open loads what an earlier process kept. It empties a store that is damaged, so that it is fetched again.
func (s *store) open() error {
	if _, err := os.Stat(s.packFolder()); err != nil { // an operator may delete the cache at any time
		s.suspect.Store(true)
	}
	if s.state.Load() != nil && !s.suspect.Load() {
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := os.MkdirAll(s.packFolder(), 0o700); err != nil {
		return fmt.Errorf("store objects: %w", err)
	}
	m := s.state.Load()
	switch {
	case m == nil:
		s.suspect.Store(false)
		return s.load()
	case s.suspect.Load() && !s.isIntact(m):
		err := s.save(&manifest{})
		s.removePacks(m.Packs)
		s.suspect.Store(false)
		return err
	}
	s.suspect.Store(false) // a reader has opened a commit that is no longer held
	return nil
}

// load reads the manifest, and removes what a killed process has left unfinished.
func (s *store) load() error {
	m := readManifest(s.dir)
	if resealFolder(context.Background(), s.keyring, s.packFolder(), true) != nil || !s.hasPacks(s.packFolder(), m.Packs) {
		m = &manifest{}
	}
	files, _ := filepath.Glob(filepath.Join(s.packFolder(), "*"))
	histories, _ := filepath.Glob(filepath.Join(s.dir, historyPrefix+"*"))
	received, _ := filepath.Glob(filepath.Join(s.dir, incoming+"*"))
	for _, file := range slices.Concat(files, histories, received) {
		if !slices.Contains(m.Packs, strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))) {
			if err := os.RemoveAll(file); err != nil {
				return fmt.Errorf("prune objects: %w", err)
			}
		}
	}
	s.state.Store(m)
	return nil
}

// isIntact reports whether all packs match their checksums, and the newest commits can be read.
func (s *store) isIntact(m *manifest) bool {
	if !s.hasPacks(s.packFolder(), m.Packs) {
		return false
	}
	var checked *Tree
	for _, h := range m.Holders {
		head := h.Commits[0]
		commit, err := s.objects.commit(byItself, head.id())
		if err != nil || commit.Tree.check(context.Background(), checked, head.Partial) != nil {
			return false
		}
		checked = commit.Tree
	}
	return true
}

// hasPacks reads the named packs of a folder, and compares them with their checksums.
func (s *store) hasPacks(folder string, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return checkPack(openSealed(folder, s.keyring), name) != nil })
}

// migrate moves in what release 0.4 or earlier has kept for one holder. There, the file "head" names a
// commit and the folder of its packs. What cannot be used is fetched again.
func (s *store) migrate(holder, dir string, accepted plumbing.Hash) {
	file := filepath.Join(dir, "head")
	if _, err := os.Stat(file); err != nil {
		return
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	data, _ := os.ReadFile(file)
	var generation int
	var head string
	if _, err := fmt.Sscanf(string(data), "%d %40s\n", &generation, &head); err == nil {
		folder := filepath.Join(dir, fmt.Sprintf("g%06d", generation), "objects", "pack")
		_, _ = s.admit(context.Background(), arrival{holder: holder, commit: accepted, packs: s.linkPacks(folder)})
		_, _ = s.admit(context.Background(), arrival{holder: holder, commit: plumbing.NewHash(head)})
	}
	generations, _ := filepath.Glob(filepath.Join(dir, "g[0-9]*"))
	for _, name := range append(generations, file) {
		_ = os.RemoveAll(name) // at worst, this is repeated
	}
}

// linkPacks links the intact packs of another folder as if they were received, and returns their paths.
func (s *store) linkPacks(folder string) (received []string) {
	_ = resealFolder(context.Background(), s.keyring, folder, true) // what it leaves unreadable is skipped
	files, _ := filepath.Glob(filepath.Join(folder, "pack-*.pack"))
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".pack")
		dir, err := os.MkdirTemp(s.dir, incoming)
		if err != nil {
			break
		}
		link := func(ext string) bool {
			return os.Link(filepath.Join(folder, name+ext), filepath.Join(dir, name+ext)) == nil
		}
		if s.hasPacks(folder, []string{name}) && link(".idx") && link(".pack") {
			received = append(received, filepath.Join(dir, name))
		} else {
			_ = os.RemoveAll(dir) // what remains is removed by the next process
		}
	}
	return received
}

func checkPack(files sealedFolder, name string) error {
	for _, ext := range []string{".pack", ".idx"} {
		sum, written, err := trailer(files, name+ext)
		if err != nil {
			return err
		}
		if sum != written || ext == ".pack" && !strings.HasSuffix(name, written.String()) {
			return fmt.Errorf("%s: %w", ext, packfile.ErrMalformedPackFile)
		}
	}
	return nil
}

// trailer returns the SHA-1 of a file but for its last 20 bytes, and these.
func trailer(files sealedFolder, name string) (sum, written plumbing.Hash, err error) {
	f, err := files.Open(name)
	if err != nil {
		return sum, written, err
	}
	defer f.Close()
	end, err := f.Seek(-int64(len(sum)), io.SeekEnd)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return sum, written, err
	}

	hasher := newSHA1()
	if _, err := io.CopyN(hasher, f, end); err != nil {
		return sum, written, err
	}
	_, err = io.ReadFull(f, written[:])
	return plumbing.Hash(hasher.Sum(nil)), written, err
}
