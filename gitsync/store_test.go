package gitsync

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/swarm"
)

func randomText(size int) string {
	data := make([]byte, size)
	_, _ = rand.Read(data)
	return string(data)
}

// derived returns a source as a plan or preview of a branch uses it.
func derived(source swarm.Source, branch string) swarm.Source {
	source.ID, source.Branch = source.ID+"-preview-"+swarm.SourceID(branch), branch
	return source
}

func fetch(t *testing.T, s *Syncer, source swarm.Source) *Commit {
	t.Helper()
	commit, err := s.Fetch(t.Context(), source, tokenCredential)
	if err != nil {
		t.Fatal(err)
	}
	return commit
}

// pushBranch pushes one commit to a new branch that starts at main.
func (r *repository) pushBranch(name string, files map[string]string) string {
	r.git("switch", "-q", "-c", name, "main")
	defer r.git("switch", "-q", "main")
	return r.push(name, files)
}

func (r *repository) allowFilters() {
	r.run(r.bare, "git", "config", "uploadpack.allowFilter", "true")
	r.run(r.bare, "git", "config", "uploadpack.allowAnySHA1InWant", "true")
}

// expire makes the holders that a sweep may forget old enough for it.
func (s *store) expire() {
	m := s.state.Load().withPacks()
	for name, h := range m.Holders {
		h.Used = h.Used.Add(-2 * derivedKept)
		m.Holders[name] = h
	}
	s.state.Store(m)
}

func TestBranchesAndSourcesOfARepositoryShareItsObjects(t *testing.T) {
	t.Parallel()
	r, big := newRepository(t), randomText(1<<20)
	r.push("one", map[string]string{"a": "0", "big": big})
	for i := range 5 {
		r.pushBranch(fmt.Sprint("pr", i), map[string]string{"a": fmt.Sprint(i + 1)})
	}
	server, dir := newGitServer(t, r), t.TempDir()
	sent, s := countBytes(server), New(Config{Dir: dir})

	var all sync.WaitGroup // as after a change of leader
	for i := range 5 {
		all.Go(func() {
			commit, err := s.Fetch(t.Context(), derived(server.source(), fmt.Sprint("pr", i)), tokenCredential)
			if err != nil {
				t.Error(err)
				return
			}
			expectFile(t, commit.Tree, "a", fmt.Sprint(i+1))
			expectFile(t, commit.Tree, "big", big)
		})
	}
	all.Wait()
	other := server.source()
	other.ID = "another"
	expectFile(t, fetch(t, s, other).Tree, "a", "0")
	if limit := int64(len(big)) * 11 / 10; sent.Load() > limit || diskUse(t, dir) > limit {
		t.Errorf("%d bytes were sent and %d stored, want at most %d", sent.Load(), diskUse(t, dir), limit)
	}
}

func TestAMergeFetchesNoFileAgain(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"a": "0", "b": "0", "big": randomText(1 << 20)})
	r.pushBranch("old", map[string]string{"a": "1"})
	synced := r.push("two", map[string]string{"b": "1"})
	r.pushBranch("recent", map[string]string{"a": "2"})
	server := newGitServer(t, r)
	s := New(Config{Dir: t.TempDir()})
	f := follow(t, s, server.source(), tokenCredential)
	f.commit(synced)
	head := r.push("three", map[string]string{"b": "2"})
	f.ask()
	f.commit(head)

	sent := countBytes(server)
	for _, c := range []struct {
		branch, a string
		fetches   int64
	}{{"recent", "2", 1}, {"old", "1", 2}} { // only the older fork point needs history
		before := server.packs.Load()
		merged, err := s.Merge(t.Context(), derived(server.source(), c.branch), tokenCredential, "main")
		if err != nil {
			t.Fatal(err)
		}
		expectFile(t, merged.Commit.Tree, "a", c.a)
		expectFile(t, merged.Commit.Tree, "b", "2")
		if fetches := server.packs.Load() - before; fetches != c.fetches || sent.Load() > 20_000 {
			t.Errorf("%s: %d fetches and %d bytes, want %d small ones", c.branch, fetches, sent.Load(), c.fetches)
		}
	}
}

func TestAPullRequestsObjectsAreNotTheSources(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	head := r.push("one", map[string]string{"own/a": "1"})
	theirs := r.pushBranch("pr", map[string]string{"foreign/a": "2"})
	server := newGitServer(t, r)
	s, source := New(Config{Dir: t.TempDir()}), server.source()
	follow(t, s, source, tokenCredential).commit(head)
	tree := fetch(t, s, derived(source, "pr")).Tree

	if _, err := s.Commit(source, swarm.NewRevision("main", theirs)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the source opens the pull request's commit: %v", err)
	}
	for name, allowed := range map[string]bool{"own": true, "foreign": false} {
		entry, _ := tree.Stat(name)
		upload := t.TempDir()
		if err := os.MkdirAll(filepath.Join(upload, "dir", ".git", entry.ID()), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := FromUpload(upload, func() (*Commit, error) { return s.Commit(source, swarm.NewRevision("main", head)) })
		if (err == nil) != allowed {
			t.Errorf("an upload that names the directory %s: %v", name, err)
		}
	}

	r.git("switch", "-q", "pr")
	r.push("more", nil)
	if _, err := s.FetchRevision(t.Context(), derived(source, "main"), tokenCredential, swarm.NewRevision("main", theirs)); err == nil {
		t.Error("the pull request's commit was found in the history of main")
	}

	r.run(r.bare, "git", "config", "uploadpack.allowReachableSHA1InWant", "true")
	r.run(r.bare, "git", "branch", "-D", "pr")
	pinned := source
	pinned.ID, pinned.Branch = "pinned", theirs
	if _, err := s.Fetch(t.Context(), pinned, tokenCredential); !errors.Is(err, errNotSent) {
		t.Errorf("a commit that the server refuses: got %v", err)
	}
}

func TestASlowPullRequestDoesNotDelayTheSource(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	first := r.push("one", map[string]string{"a": "1"})
	r.pushBranch("pr", map[string]string{"a": "2"})
	server := newGitServer(t, r)
	s := New(Config{Dir: t.TempDir()})
	f := follow(t, s, server.source(), tokenCredential)
	f.commit(first)

	var stalls atomic.Bool
	stalled, release, done := make(chan struct{}), make(chan struct{}), make(chan error)
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost && stalls.CompareAndSwap(false, true) {
				close(stalled)
				<-release
			}
			next.ServeHTTP(w, req)
		})
	})
	go func() {
		_, err := s.Fetch(t.Context(), derived(server.source(), "pr"), tokenCredential)
		done <- err
	}()
	<-stalled
	second := r.push("two", map[string]string{"a": "3"})
	f.ask()
	expectFile(t, f.commit(second).Tree, "a", "3")
	close(release)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestCompactionKeepsHeldCommitsWithoutTheServer(t *testing.T) {
	t.Parallel()
	r, big, text := newRepository(t), randomText(1<<20), fmt.Sprintf("%x", randomText(4000))
	files := func(i int) map[string]string { // git sends these as deltas, within a pack and against earlier ones
		return map[string]string{"big": big, "d/a": fmt.Sprint(text, "a", i), "d/b": fmt.Sprint(text, "b", i)}
	}
	server, config := newGitServer(t, r), Config{Dir: t.TempDir(), Keyring: keyring(t)}
	sent, s := countBytes(server), New(config)
	var ids []string
	for i := range maxPacks + 3 {
		ids = append(ids, r.push("more", files(i)))
		fetch(t, s, server.source())
	}
	r.pushBranch("pr", map[string]string{"junk": randomText(1 << 20)})
	junk := fetch(t, s, derived(server.source(), "pr"))
	sweep := func() int64 {
		if err := s.Sweep([]swarm.Source{server.source()}); err != nil {
			t.Fatal(err)
		}
		return diskUse(t, config.Dir)
	}
	sweep()
	expectFile(t, junk.Tree, "big", big) // a build may still read it
	s.store(server.source()).expire()
	if size := sweep(); size > 3<<19 || sent.Load() > 5<<19 || len(packs(t, config.Dir)) > 2*3 {
		t.Errorf("%d bytes are stored in %d files after %d were sent", size, len(packs(t, config.Dir)), sent.Load())
	}

	server.Close()
	restarted := New(config)
	for i, id := range ids {
		commit, err := restarted.Commit(server.source(), swarm.NewRevision("main", id))
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range files(i) {
			expectFile(t, commit.Tree, name, want)
		}
	}
	asGitWrites(t, config)
	for _, file := range packs(t, config.Dir) {
		if strings.HasSuffix(file, ".idx") {
			r.git("verify-pack", file)
		}
	}
}

// TestAKilledCompactionLosesNothing combines the files from before and after a compaction, as a kill leaves them.
func TestAKilledCompactionLosesNothing(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	server, config := newGitServer(t, r), Config{Dir: t.TempDir(), Keyring: keyring(t)}
	s := New(config)
	var id string
	for i := range 12 {
		id = r.push("more", map[string]string{fmt.Sprint(i): "content"})
		fetch(t, s, server.source())
	}
	server.Close()
	before := t.TempDir()
	r.run("", "cp", "-a", config.Dir+"/.", before)
	if err := s.store(server.source()).compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	for name, order := range map[string][]string{"before the manifest is written": {config.Dir, before}, "after it": {before, config.Dir}} {
		killed := Config{Dir: t.TempDir(), Keyring: config.Keyring}
		for _, from := range order {
			r.run("", "cp", "-af", from+"/.", killed.Dir)
		}
		commit, err := New(killed).Commit(server.source(), swarm.NewRevision("main", id))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		expectFile(t, commit.Tree, "0", "content")
		if got, want := len(packs(t, killed.Dir)), len(packs(t, order[1])); got != want {
			t.Errorf("%s: %d files remain, want %d", name, got, want)
		}
	}
}

func TestTheCacheOfAnEarlierReleaseIsUsed(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	server, config := newGitServer(t, r), Config{Dir: t.TempDir(), Keyring: keyring(t)}
	source := server.source()
	r.push("accepted", map[string]string{"a": "1"})
	source.Status.Head = fetch(t, New(config), source).Revision
	id := r.push("refused", map[string]string{"a": "2"})
	fetch(t, New(config), source)
	former, shared := filepath.Join(config.Dir, holderName(source)), filepath.Join(config.Dir, repositoryName(source))
	err := errors.Join(os.Remove(filepath.Join(shared, manifestFile)), os.Mkdir(former, 0o700), os.Rename(shared, filepath.Join(former, "g000007")),
		os.WriteFile(filepath.Join(former, "head"), []byte("7 "+id+"\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	s := New(config)
	commit, err := s.Commit(source, source.Status.Head)
	if err != nil {
		t.Fatal(err)
	}
	expectFile(t, commit.Tree, "a", "1")
	if fetch(t, s, source); server.packs.Load() != 2 || diskUse(t, former) != 0 {
		t.Errorf("%d fetches, and %d bytes remain in the former place", server.packs.Load(), diskUse(t, former))
	}
}

func TestASourceWithAPathFetchesOtherFilesWhenTheyAreRead(t *testing.T) {
	t.Parallel()
	r, video := newRepository(t), randomText(1<<19)
	first := r.push("one", map[string]string{"deploy/shop/a": "1", "top": "1", "common/env": "6", "site/a/1": "1", "site/b/2": "2", "assets/video": video})
	r.pushBranch("pr", map[string]string{"deploy/shop/b": "1", "common/other": "1"})
	r.allowFilters()
	server, config := newGitServer(t, r), Config{Dir: t.TempDir(), Keyring: keyring(t), PollEvery: time.Hour}
	sent, s, source := countBytes(server), New(config), server.source()
	source.Path = "./deploy/"
	f := follow(t, s, source, tokenCredential)
	tree := f.commit(first).Tree
	expectFetches := func(want int64, work func()) {
		t.Helper()
		before := server.packs.Load()
		if work(); server.packs.Load()-before != want {
			t.Errorf("%d fetches, want %d", server.packs.Load()-before, want)
		}
	}
	expectFetches(0, func() { expectFile(t, tree, "deploy/shop/a", "1"); expectFile(t, tree, "top", "1") })
	expectFetches(1, func() { expectFile(t, tree, "common/env", "6"); expectFile(t, tree, "site/a/1", "1") })

	second := r.push("two", map[string]string{"deploy/shop/a": "3", "site/a/1": "4", "site/b/2": "5", "assets/video": video + "x"})
	f.ask()
	tree = f.commit(second).Tree
	expectFetches(1, func() {
		if err := tree.Walk(t.Context(), "site", func(string, Entry) error { return nil }); err != nil {
			t.Error(err)
		}
		expectFile(t, tree, "site/a/1", "4")
		expectFile(t, tree, "site/b/2", "5")
	})
	merged, err := s.Merge(t.Context(), derived(source, "pr"), tokenCredential, "main")
	if err != nil {
		t.Fatal(err)
	}
	expectFile(t, merged.Commit.Tree, "deploy/shop/a", "3")
	if err := s.store(source).compact(t.Context()); err != nil || sent.Load() > 50_000 {
		t.Errorf("%d bytes were sent (compaction: %v)", sent.Load(), err)
	}

	kept, err := New(config).Commit(source, swarm.NewRevision("main", second))
	if err != nil {
		t.Fatal(err)
	}
	expectFile(t, kept.Tree, "site/b/2", "5")
	if _, err := kept.Tree.ReadFile("assets/video", 2<<20); !errors.Is(err, ErrNotFetched) {
		t.Errorf("before the first sync: got %v, want an error that is retried", err)
	}

	whole := server.source()
	whole.ID = "whole"
	all := fetch(t, s, whole).Tree
	expectFetches(0, func() { expectFile(t, all, "assets/video", video+"x") })
}

func TestAFileThatCannotBeFetchedIsNotTakenForAbsent(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{
		"deploy/gitswarm.yaml": "environments: {production: {stacks: [{path: shop, files: [../../common/shop.yaml]}]}}",
		"deploy/shop/README":   "1", "common/shop.yaml": "{name: store, services: {web: {image: web}}}", "assets/video": randomText(1 << 19),
	})
	r.allowFilters()
	server, dir := newGitServer(t, r), t.TempDir()
	var failures atomic.Int64
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost && failures.Add(-1) >= 0 {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			next.ServeHTTP(w, req)
		})
	})
	s, source := New(Config{Dir: dir}), server.source()
	source.Path = "deploy"
	failures.Store(2)
	if _, err := s.Fetch(t.Context(), source, tokenCredential); err == nil {
		t.Error("an overloaded server was asked a third time")
	}
	failures.Store(1)
	tree := fetch(t, s, source).Tree
	if size := diskUse(t, dir); size > 50_000 {
		t.Errorf("after failed requests, %d bytes were fetched", size)
	}

	failures.Store(1)
	for range 2 { // the second one during the pause
		if found, err := Discover(tree, Search{Path: "deploy"}); !errors.Is(err, ErrNotFetched) {
			t.Fatalf("got %+v, %v, want an error that is retried", found.Stacks, err)
		}
	}
	s.store(source).unfetched.Store(nil)
	if found, err := Discover(tree, Search{Path: "deploy"}); err != nil || len(found.Stacks) != 1 || found.Stacks[0].Name != "store" {
		t.Errorf("got %+v, %v, want the stack store", found.Stacks, err)
	}
}

func TestASourceWithAPathFetchesEverythingIfTheServerRejectsFilters(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"deploy/a": "1", "other/b": "2"})
	for key, value := range map[string]string{"uploadpack.allowFilter": "true", "uploadpack.allowAnySHA1InWant": "true", "uploadpackfilter.allow": "false"} {
		r.run(r.bare, "git", "config", key, value)
	}
	server := newGitServer(t, r)
	source := server.source()
	source.Path = "deploy"
	tree := fetch(t, New(Config{Dir: t.TempDir()}), source).Tree
	server.Close()
	expectFile(t, tree, "other/b", "2")
}

func TestAPackSurvivesTheCompactionOfAnIdenticalOne(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	id := plumbing.NewHash(r.push("one", map[string]string{"a": "1"}))
	server, s := newGitServer(t, r), New(Config{Dir: t.TempDir()})
	store := s.store(server.source())
	if err := store.open(); err != nil {
		t.Fatal(err)
	}
	r.git("gc", "-q")
	packed, _ := filepath.Glob(filepath.Join(r.work, ".git", "objects", "pack", "*.pack"))
	data, err := os.ReadFile(packed[0])
	if err != nil {
		t.Fatal(err)
	}
	first, err1 := store.receive(t.Context(), bytes.NewReader(data), 1<<20)
	second, err2 := store.receive(t.Context(), bytes.NewReader(data), 1<<20)
	if err := errors.Join(err1, err2, store.addFiles(t.Context(), first), store.compact(t.Context())); err != nil { // no holder needs it
		t.Fatal(err)
	}
	commit, err := store.add(t.Context(), arrival{holder: "late", branch: "main", commit: id, packs: []string{second}})
	if err != nil {
		t.Fatal(err)
	}
	expectFile(t, commit.Tree, "a", "1")
}

func TestADeletedStoreIsFetchedAgain(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"a": "1"})
	server, s := newGitServer(t, r), New(Config{Dir: t.TempDir()})
	fetch(t, s, server.source())
	if err := os.RemoveAll(s.store(server.source()).dir); err != nil {
		t.Fatal(err)
	}
	r.push("two", map[string]string{"b": "2"})
	expectFile(t, fetch(t, s, server.source()).Tree, "a", "1")
}

func TestFilesAreFetchedWithTheCredentialThatWorkedLast(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	first := r.push("one", map[string]string{"a/1": "1", "b/2": "2", "common/env": "3"})
	r.allowFilters()
	server, s := newGitServer(t, r), New(Config{Dir: t.TempDir(), PollEvery: time.Hour})
	var revoked atomic.Bool
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if user, password, _ := req.BasicAuth(); password == "old" && !revoked.Load() {
				req.SetBasicAuth(user, token)
			}
			next.ServeHTTP(w, req)
		})
	})
	a, b := server.source(), server.source()
	a.Path, b.ID, b.Path = "a", "b", "b"
	follow(t, s, a, swarm.Credential{Password: "old"}).commit(first)
	revoked.Store(true)
	expectFile(t, fetch(t, s, b).Tree, "common/env", "3")
}

func TestListingManyDirectoriesTakesFewFetches(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	files := map[string]string{"deploy/a": "1", "apps/README": "2", "apps/web/README": "3", "apps/video/1": randomText(1 << 19)}
	dirs := []string{"apps", "apps/web"}
	for i := range 200 {
		dirs = append(dirs, fmt.Sprintf("apps/web/site/%d/%d", i/2, i))
		files[dirs[len(dirs)-1]+"/index.html"] = fmt.Sprint("page ", i)
	}
	r.push("one", files)
	r.allowFilters()
	server := newGitServer(t, r)
	sent, source := countBytes(server), server.source()
	source.Path = "deploy"
	tree := fetch(t, New(Config{Dir: t.TempDir()}), source).Tree
	for _, dir := range dirs {
		if _, err := tree.ReadDir(dir); err != nil {
			t.Fatal(err)
		}
	}
	if server.packs.Load() > 20 || sent.Load() > 100_000 {
		t.Errorf("%d fetches brought %d bytes", server.packs.Load(), sent.Load())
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
