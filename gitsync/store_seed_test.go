package gitsync

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

func TestDerivedSourceFetchesOnlyWhatDiffersFromTheWatchedOne(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	noise := make([]byte, 300_000)
	_, _ = rand.Read(noise)
	first := r.push("one", map[string]string{"a": "1", "big": string(noise)})
	server, syncer := newGitServer(t, r), New(Config{Dir: t.TempDir()})
	source := server.source()
	watched := follow(t, syncer, source, tokenCredential).commit(first)
	kept := syncer.store(source).dir

	r.push("two", map[string]string{"a": "2"})
	source.ID += "-preview-pr-1"
	commit, err := syncer.Fetch(t.Context(), source, tokenCredential)
	if err != nil {
		t.Fatal(err)
	}
	if read(t, commit.Tree, "a") != "2" || read(t, commit.Tree, "big") != string(noise) || read(t, watched.Tree, "a") != "1" {
		t.Error("a commit has the wrong files")
	}
	packs, _ := filepath.Glob(filepath.Join(syncer.store(source).dir, "g*", "objects", "pack", "*.pack"))
	var fetched int64
	for _, pack := range packs {
		own, _ := os.Stat(pack)
		relative, _ := filepath.Rel(syncer.store(source).dir, pack)
		if other, err := os.Stat(filepath.Join(kept, relative)); err != nil || !os.SameFile(own, other) {
			fetched += own.Size()
		}
	}
	if fetched == 0 || fetched > 10_000 {
		t.Errorf("fetched %d bytes for one changed line", fetched)
	}
}

func TestCommitOnTopOfTheBranchNeedsNoHistory(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	first := r.push("one", map[string]string{"a": "1", "b": "1"})
	r.git("push", "--quiet", "origin", first+":refs/heads/base")
	r.push("two", map[string]string{"a": "2"})
	server, syncer := newGitServer(t, r), New(Config{Dir: t.TempDir()})
	source := server.source()
	commit, err := syncer.Fetch(t.Context(), source, tokenCredential)
	if err != nil {
		t.Fatal(err)
	}
	source.Branch = "base"
	changed, err := syncer.ChangedSince(t.Context(), source, tokenCredential, commit)
	if fetches := server.packs.Load(); err != nil || len(changed) != 1 || changed[0] != "a" || fetches != 2 {
		t.Errorf("changed %q (error: %v) after %d fetches, want a after one for each commit", changed, err, fetches)
	}
}
