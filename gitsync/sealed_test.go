package gitsync

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/swarm"
)

// packs are the files of all packs and indexes that are kept below dir.
func packs(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*/objects/pack/*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%q, %v", files, err)
	}
	return files
}

// asGitWrites leaves the packs as builds did that sealed none.
func asGitWrites(t *testing.T, config Config) {
	t.Helper()
	for _, file := range packs(t, config.Dir) {
		f, err := openSealed(filepath.Dir(file), config.Keyring).Open(filepath.Base(file))
		if err != nil {
			t.Fatal(err)
		}
		clear, err := io.ReadAll(f)
		if err == nil {
			err = os.WriteFile(file, clear, 0o600)
		}
		if err != nil || !bytes.HasPrefix(clear, clearPack) && !bytes.HasPrefix(clear, clearIndex) {
			t.Fatalf("%s begins with %q, %v", file, clear[:4], err)
		}
		killed := filepath.Join(filepath.Dir(file), incoming+"1")
		if err := os.WriteFile(killed, clear[:len(clear)/2], 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// sealedBy reports whether all packs are sealed with a key.
func sealedBy(t *testing.T, dir string, key seal.KeyID) bool {
	t.Helper()
	for _, file := range packs(t, dir) {
		sealed, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if by, err := seal.KeyOf(sealed); err != nil || by != key {
			return false
		}
	}
	return true
}

func keyring(t *testing.T) *seal.Keyring {
	t.Helper()
	k, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// TestGoesOnFromWhatOlderBuildsLeftInClear: nothing is fetched again, and nothing
// stays in clear.
func TestGoesOnFromWhatOlderBuildsLeftInClear(t *testing.T) {
	for name, begin := range map[string]func(s *Syncer) error{
		"opened by the leader": func(*Syncer) error { return nil },
		"kept by a follower":   func(s *Syncer) error { return s.Reseal(t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t)
			first := r.push("one", map[string]string{"a": "1"})
			server := newGitServer(t, r)
			config := Config{Dir: t.TempDir(), Keyring: keyring(t)}
			f := follow(t, New(config), server.source(), tokenCredential)
			f.commit(first)
			f.stop()
			asGitWrites(t, config)

			s := New(config)
			if err := begin(s); err != nil {
				t.Fatal(err)
			}
			kept, err := s.Commit(server.source(), swarm.NewRevision("main", first))
			if err != nil || read(t, kept.Tree, "a") != "1" || server.packs.Load() != 1 {
				t.Errorf("the commit is not kept: %v, %d fetches", err, server.packs.Load())
			}
			if !sealedBy(t, config.Dir, config.Keyring.Current()) {
				t.Error("there are packs in clear")
			}
		})
	}
}

// TestPacksAreSealedAnewWithANewKey: a lock makes one, and the former was on the
// disk in clear.
func TestPacksAreSealedAnewWithANewKey(t *testing.T) {
	r := newRepository(t)
	long := strings.Repeat("a long file of which a part is read\n", 10_000)
	first := r.push("one", map[string]string{"a": "1", "long": long})
	server := newGitServer(t, r)
	config := Config{Dir: t.TempDir(), Keyring: keyring(t)}
	s := New(config)
	commit := follow(t, s, server.source(), tokenCredential).commit(first)

	if _, err := config.Keyring.Follow(seal.NewUnlockKey()); err != nil {
		t.Fatal(err)
	}
	if sealedBy(t, config.Dir, config.Keyring.Current()) {
		t.Fatal("the lock made no new key")
	}
	if err := s.Reseal(t.Context()); err != nil || !sealedBy(t, config.Dir, config.Keyring.Current()) {
		t.Errorf("not all is sealed anew: %v", err)
	}
	if read(t, commit.Tree, "long") != long {
		t.Error("the file cannot be read any more")
	}
}
