package gitsync

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
)

const (
	manifestFile = "manifest.json"

	maxHeldCommits = 50 // of one holder

	// A fetch names this many of the holder's own commits to the server, and this many in all.
	maxOwnHaves, maxHaves = 3, 16
)

// A manifest lists what a store contains. It is written after its packs, and never changed in place.
type manifest struct {
	Packs   []string           `json:"packs"`   // without extension, oldest first
	Holders map[string]holding `json:"holders"` // by holderName

	Partial bool `json:"partial,omitempty"` // a partial commit has been added
}

// A holding is what a source, or a plan, preview or build of it, has been given by the server.
type holding struct {
	Commits []heldCommit `json:"commits"` // newest first, at least one
	Used    time.Time    `json:"used"`
}

type heldCommit struct {
	ID      string `json:"id"`
	Tag     string `json:"tag,omitempty"`     // the annotated tag that led to it
	Partial bool   `json:"partial,omitempty"` // its directories are in the store, but not all of its files
}

func (c heldCommit) id() plumbing.Hash { return plumbing.NewHash(c.ID) }

// readManifest returns an empty manifest in place of one that is missing or damaged.
func readManifest(dir string) *manifest {
	var m manifest
	data, err := os.ReadFile(filepath.Join(dir, manifestFile))
	if err != nil || json.Unmarshal(data, &m) != nil {
		return &manifest{}
	}
	maps.DeleteFunc(m.Holders, func(_ string, h holding) bool { return len(h.Commits) == 0 })
	return &m
}

// holds reports whether a holder has a commit.
func (m *manifest) holds(holder string, id plumbing.Hash) bool {
	return slices.ContainsFunc(m.Holders[holder].Commits, func(c heldCommit) bool { return c.id() == id })
}

// has reports whether any holder has a commit. A partial one counts only if partial is set.
func (m *manifest) has(id plumbing.Hash, partial bool) bool {
	text := id.String()
	for _, h := range m.Holders {
		if slices.ContainsFunc(h.Commits, func(c heldCommit) bool { return c.ID == text && (partial || !c.Partial) }) {
			return true
		}
	}
	return false
}

// haves returns the commits that a holder's next one probably has most in common with: its own, and then the
// newest of the other holders. Those with a long history come first, because they follow a branch.
func (m *manifest) haves(holder string, partial bool) (ids []plumbing.Hash) {
	own := m.Holders[holder].Commits
	commits := slices.Clone(own[:min(len(own), maxOwnHaves)])
	for _, h := range slices.SortedFunc(maps.Values(m.Holders), func(a, b holding) int {
		if len(a.Commits) != len(b.Commits) {
			return len(b.Commits) - len(a.Commits)
		}
		return b.Used.Compare(a.Used)
	}) {
		commits = append(commits, h.Commits[0])
	}
	for _, c := range commits {
		if (partial || !c.Partial) && len(ids) < maxHaves && !slices.Contains(ids, c.id()) {
			ids = append(ids, c.id())
		}
	}
	return ids
}

// withPacks returns a copy that lists further packs.
func (m *manifest) withPacks(names ...string) *manifest {
	next := &manifest{Packs: slices.Clone(m.Packs), Holders: map[string]holding{}, Partial: m.Partial}
	maps.Copy(next.Holders, m.Holders)
	for _, name := range names {
		if !slices.Contains(next.Packs, name) {
			next.Packs = append(next.Packs, name)
		}
	}
	return next
}

// withCommit returns a copy in which a commit is a holder's newest.
func (m *manifest) withCommit(holder string, newest heldCommit, now time.Time) *manifest {
	commits := []heldCommit{newest}
	for _, c := range m.Holders[holder].Commits {
		if c.ID != newest.ID && len(commits) < maxHeldCommits {
			commits = append(commits, c)
		}
	}
	next := m.withPacks()
	next.Holders[holder], next.Partial = holding{Commits: commits, Used: now}, m.Partial || newest.Partial
	return next
}
