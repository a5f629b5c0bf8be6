package gitsync

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/merge"
	"github.com/gitswarm/gitswarm/swarm"
)

// manyLines returns a 20-line file with the given lines replaced.
func manyLines(changed map[int]string) string {
	var text strings.Builder
	for i := range 20 {
		if line := changed[i]; line != "" {
			fmt.Fprintln(&text, line)
			continue
		}
		fmt.Fprintln(&text, "line", i)
	}
	return text.String()
}

// divergedRepository returns a repository whose main and feature branches have diverged. The
// between argument is the number of additional empty commits on main.
func divergedRepository(t *testing.T, between int) *repository {
	r := newRepository(t)
	noise := make([]byte, 300_000)
	_, _ = rand.Read(noise)
	r.push("old", map[string]string{"gone": "1", "big": string(noise)})
	r.push("one", map[string]string{"both": manyLines(nil), "same": "1", "fight/a": "1", "mine": "1", "yours": "1", "big": ""})
	r.git("checkout", "-q", "-b", "feature")
	r.push("theirs", map[string]string{"both": manyLines(map[int]string{3: "theirs"}), "fight/a": "2", "mine": "2", "new/file": "1"})
	r.git("checkout", "-q", "main")
	var empty strings.Builder
	for i := range between {
		empty.WriteString("commit refs/heads/main\ncommitter A <a@example.org> 1700000000 +0000\ndata 0\n")
		if i == 0 {
			empty.WriteString("from refs/heads/main^0\n")
		}
	}
	r.write(map[string]string{".git/empty": empty.String() + "done\n"})
	r.run(r.work, "sh", "-c", "git fast-import --quiet --done < .git/empty")
	r.push("ours", map[string]string{"both": manyLines(map[int]string{15: "ours"}), "fight/a": "3", "yours": "2", "gone": ""})
	return r
}

// TestMergeOverEveryTransport covers servers with and without partial clone filters.
func TestMergeOverEveryTransport(t *testing.T) {
	t.Parallel()
	r := divergedRepository(t, 60) // deeper than the first fetch
	server, keys := newGitServer(t, r), newSSHServer(t, filepath.Dir(r.bare))
	sent := countBytes(server)
	overHTTP := func(settings ...string) func() (swarm.Source, swarm.Credential) {
		return func() (swarm.Source, swarm.Credential) {
			for _, name := range settings {
				key, value, _ := strings.Cut(name, "=")
				r.run(r.bare, "git", "config", key, value)
			}
			return server.source(), tokenCredential
		}
	}
	for _, c := range []struct {
		name     string
		setup    func() (swarm.Source, swarm.Credential)
		filtered bool
	}{
		{"local", func() (swarm.Source, swarm.Credential) { return r.source(), swarm.Credential{} }, false},
		{"plain", overHTTP(), false},
		{"ssh", func() (swarm.Source, swarm.Credential) {
			return keys.source(), swarm.Credential{SSHKey: keys.user, KnownHosts: keys.knownHosts()}
		}, false},
		{"fetch by commit ID", overHTTP("uploadpack.allowReachableSHA1InWant=true"), false},
		{"filters", overHTTP("uploadpack.allowFilter=true"), true},
		{"filter rejected", overHTTP("uploadpackfilter.allow=false"), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			source, credential := c.setup()
			source.Branch = "feature"
			s := New(Config{Dir: t.TempDir()})
			sent.Store(0)
			for range 2 { // the second merge must work with the objects cached by the first
				merged, err := s.Merge(t.Context(), source, credential, "main")
				if err != nil {
					t.Fatal(err)
				}
				expectMerged(t, merged)
			}
			if n := sent.Load(); c.filtered && n > 100_000 {
				t.Errorf("server sent %d bytes, want the files of old commits filtered out", n)
			}
		})
	}
}

func TestMergeListsRefsOnceAndSeesEveryPush(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	first := r.push("one", map[string]string{"a": "1", "b": "1"})
	r.pushBranch("feature", map[string]string{"a": "2"})
	server := newGitServer(t, r)
	s := New(Config{Dir: t.TempDir()})
	merge := func(head string) (listings int64) {
		t.Helper()
		before := server.asks.Load()
		merged, err := s.Merge(t.Context(), derived(server.source(), "feature"), tokenCredential, "main")
		if err != nil {
			t.Fatal(err)
		}
		if want := swarm.NewRevision("main", head); merged.Into != want {
			t.Errorf("merged into %s, want %s", merged.Into, want)
		}
		expectFile(t, merged.Commit.Tree, "a", "2")
		return server.asks.Load() - before
	}

	fetch(t, s, server.source())
	if listings := merge(first); listings != 1 {
		t.Errorf("the refs were listed %d times, want once", listings)
	}
	merge(r.push("not synced yet", map[string]string{"b": "2"}))
	r.git("push", "-q", "--force", r.bare, first+":refs/heads/main")
	if listings := merge(first); listings != 1 {
		t.Errorf("after a force-push to a stored commit, the refs were listed %d times, want once", listings)
	}
}

// countBytes returns a counter of the bytes that server sends.
func countBytes(server *gitServer) *atomic.Int64 {
	var sent atomic.Int64
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { next.ServeHTTP(countingWriter{w, &sent}, req) })
	})
	return &sent
}

type countingWriter struct {
	http.ResponseWriter
	sent *atomic.Int64
}

func (c countingWriter) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

func expectMerged(t *testing.T, merged *Merged) {
	t.Helper()
	if merged.Known || merged.Commit.Revision.Branch() != "feature" || merged.Into.Branch() != "main" || merged.Commit.Subject != "theirs" {
		t.Errorf("merged %+v into %s", merged.Commit, merged.Into)
	}
	want := swarm.Finding{Rule: "merge", Class: swarm.Refused, File: "fight/a", Text: "both sides changed the same lines: merge main into your branch"}
	if len(merged.Conflicts) != 1 || merged.Conflicts[0] != want {
		t.Errorf("conflicts: %+v", merged.Conflicts)
	}
	for name, want := range map[string]string{
		"both": manyLines(map[int]string{3: "theirs", 15: "ours"}), "same": "1", "mine": "2", "yours": "2", "new/file": "1", "fight/a": "3",
	} {
		if got := read(t, merged.Commit.Tree, name); got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}
	if entries, err := merged.Commit.Tree.ReadDir(""); err != nil || len(entries) != 6 {
		t.Errorf("ReadDir = %v, %v; want 6 entries", entries, err)
	}
}

func TestMergeHistoryEdgeCases(t *testing.T) {
	t.Parallel()
	r := divergedRepository(t, 0)
	r.git("checkout", "-q", "--orphan", "stranger")
	r.push("stranger", nil)
	r.git("checkout", "-q", "-b", "merged", "feature")
	r.git("merge", "-q", "--no-edit", "-X", "theirs", "main")
	r.push("more", map[string]string{"more": "1"})
	server := newGitServer(t, r)
	merge := func(ref, into string) (*Merged, error) {
		t.Helper()
		source := server.source()
		source.Branch = ref
		return New(Config{Dir: t.TempDir()}).Merge(t.Context(), source, tokenCredential, into)
	}

	if merged, err := merge("feature", "merged"); err != nil || !merged.Known || read(t, merged.Commit.Tree, "more") != "1" {
		t.Errorf("already merged branch: got %+v, %v; want Known", merged, err)
	}
	if merged, err := merge("merged", "main"); err != nil || merged.Known || len(merged.Conflicts) > 0 || read(t, merged.Commit.Tree, "more") != "1" {
		t.Errorf("fast-forward merge: got %+v, %v", merged, err)
	}
	if _, err := merge("stranger", "main"); err == nil || !strings.Contains(err.Error(), "have no common ancestor: merge") {
		t.Errorf("unrelated histories: got error %v", err)
	}

	// Replace the server's repository with a shallow clone.
	full := r.bare + ".whole"
	if err := os.Rename(r.bare, full); err != nil {
		t.Fatal(err)
	}
	for depth, want := range map[string]string{"2": "", "1": "git fetch --unshallow"} {
		r.run("", "rm", "-rf", r.bare)
		r.run("", "git", "clone", "-q", "--bare", "--no-single-branch", "--depth", depth, "file://"+full, r.bare)
		merged, err := merge("feature", "main")
		if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("clone of depth %s: got error %v, want a hint to unshallow", depth, err)
		}
		if want == "" && err != nil {
			t.Errorf("clone of depth %s: %v", depth, err)
		} else if want == "" {
			expectMerged(t, merged)
		}
	}
}

// TestMergeBaseSearchIsBounded uses a history that never ends: every fetch reveals another parent.
func TestMergeBaseSearchIsBounded(t *testing.T) {
	commit := func(branch string, id byte) *Commit {
		return &Commit{Revision: swarm.NewRevision(branch, strings.Repeat(fmt.Sprintf("%02x", id), 20))}
	}
	theirs, ours, fetches := commit("feature", 1), commit("main", 2), 0
	known := history{theirs.id(): {{99}}, ours.id(): {{3}}}
	_, err := findMergeBase(theirs, ours, func() (history, bool, error) {
		fetches++
		known[merge.ID{byte(2 + fetches)}] = []merge.ID{{byte(3 + fetches)}}
		return known, fetches == 3, nil
	})
	if err == nil || fetches != 3 || !strings.HasSuffix(err.Error(), "diverged too many commits ago: merge main into feature first") {
		t.Errorf("after %d fetches: got error %v", fetches, err)
	}
}
