package gitsync

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/swarm"
)

// sibling creates another repository on the same servers.
func (r *repository) sibling(name string) *repository {
	root := filepath.Dir(r.bare)
	other := &repository{t: r.t, bare: filepath.Join(root, name+".git"), work: filepath.Join(root, name+"-work")}
	other.create()
	return other
}

// pin stages a submodule that is not checked out. Without a URL it has no entry in .gitmodules.
func (r *repository) pin(path, url, commit string) {
	r.t.Helper()
	if err := os.MkdirAll(filepath.Join(r.work, path), 0o755); err != nil {
		r.t.Fatal(err)
	}
	r.git("update-index", "--add", "--cacheinfo", "160000,"+commit+","+path)
	if url != "" {
		r.git("config", "--file=.gitmodules", "submodule."+path+".path", path)
		r.git("config", "--file=.gitmodules", "submodule."+path+".url", url)
	}
}

func expectFile(t *testing.T, tree *Tree, path, want string) {
	t.Helper()
	if got := read(t, tree, path); got != want {
		t.Errorf("%s has %q, want %q", path, got, want)
	}
}

func expectRefusal(t *testing.T, tree *Tree, submodule, words string) {
	t.Helper()
	_, err := tree.ReadDir(submodule)
	if refusal, ok := errors.AsType[*Unusable](err); !ok || !strings.Contains(refusal.Text, "submodule "+submodule) || !strings.Contains(refusal.Text, words) {
		t.Errorf("%s: got %v, want a refusal with %q", submodule, err, words)
	}
}

func TestASubmoduleIsADirectory(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib, deep := r.sibling("lib"), r.sibling("deep")
	lib.pin("deep", "../deep.git", deep.push("one", map[string]string{"d": "deep"}))
	if err := os.Symlink("../../top", filepath.Join(lib.work, "up")); err != nil {
		t.Fatal(err)
	}
	pinned := lib.push("one", map[string]string{"dir/a": "pinned"})
	lib.push("two", map[string]string{"dir/a": "newer"})
	r.pin("app/lib", "../lib.git", pinned)
	id := r.push("one", map[string]string{"top": "top"})

	ssh := newSSHServer(t, filepath.Dir(r.bare))
	key := swarm.Credential{SSHKey: ssh.user, KnownHosts: ssh.knownHosts()}
	for name, follower := range map[string]*follower{
		"path": follow(t, New(Config{Dir: t.TempDir()}), r.source(), swarm.Credential{}),
		"http": follow(t, New(Config{Dir: t.TempDir()}), newGitServer(t, r).source(), tokenCredential),
		"ssh":  follow(t, New(Config{Dir: t.TempDir()}), ssh.source(), key), // serves no commit by its ID
	} {
		t.Run(name, func(t *testing.T) {
			tree := follower.commit(id).Tree
			var walked []string
			err := tree.Walk(t.Context(), "app", func(path string, entry Entry) error {
				walked = append(walked, fmt.Sprint(path, " ", entry.Mode.Type().String()[:1], entry.Target))
				return nil
			})
			want := "lib d, lib/.gitmodules -, lib/deep d, lib/deep/d -, lib/dir d, lib/dir/a -, lib/up L../../top"
			if got := strings.Join(walked, ", "); err != nil || got != want {
				t.Errorf("walked %s: %v", got, err)
			}
			expectFile(t, tree, "app/lib/dir/a", "pinned")
			expectFile(t, tree, "app/lib/deep/d", "deep")
			expectFile(t, tree, "app/lib/up", "top")
			if entry, err := tree.Stat("app/lib/dir/a"); err != nil || entry.Size != 6 {
				t.Errorf("stat: %+v, %v", entry, err)
			}
			if _, err := tree.Hash("app/lib/absent"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("an absent file: %v", err)
			}
		})
	}
}

func TestOnlyReadingInASubmoduleFetchesIt(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib := r.sibling("lib")
	first := lib.push("one", map[string]string{"compose.yaml": "services: {web: {image: app}}\n"})
	r.pin("lib", "../lib.git", first)
	if err := os.Symlink("lib", filepath.Join(r.work, "link")); err != nil {
		t.Fatal(err)
	}
	id := r.push("one", map[string]string{"shop/compose.yaml": "services: {web: {image: app}}\nx-gitswarm: {files: [../lib/compose.yaml]}\n"})
	server := newGitServer(t, r)
	f := follow(t, New(Config{Dir: t.TempDir()}), server.source(), tokenCredential)
	old := f.commit(id).Tree
	r.pin("lib", "", lib.push("two", nil))
	id = r.push("bump", nil)
	f.ask()
	tree := f.commit(id).Tree
	f.stop()
	asks := server.asks.Load()

	if entries, err := old.ReadDir(""); err != nil || !entries[1].IsDir() || !entries[1].IsSubmodule() || entries[1].ID() != first {
		t.Errorf("listed %+v, %v", entries, err)
	}
	if found, err := Discover(tree, Search{Rule: swarm.DiscoverAll}); err != nil || len(found.Stacks) != 1 {
		t.Errorf("discovered %+v, %v", found.Stacks, err)
	}
	if err := tree.Walk(t.Context(), "", func(string, Entry) error { return fs.SkipDir }); err != nil {
		t.Error(err)
	}
	changed, err := tree.Changed(old)
	if err != nil || !slices.Equal(changed, []string{"lib"}) {
		t.Errorf("changed %v, %v", changed, err)
	}
	for path, want := range map[string]bool{"lib/": true, "lib/dir/": true, "/": true, "shop/": false, "library/": false} {
		before, _ := old.Digest([]string{path})
		after, _ := tree.Digest([]string{path})
		if touches := Touches(changed, Found{}, []string{path}); touches != want || (before != after) != want {
			t.Errorf("%s: touched %t, digests %s and %s", path, touches, before, after)
		}
	}
	const released = "sha256:2c15c8e68c479b2294f1b526d1da6697e81d87d9ec6f27f4a7066a83ed2c1943" // what earlier releases stored
	if digest, err := tree.Digest([]string{"lib/compose.yaml"}); err != nil || digest != released {
		t.Errorf("the digest of a path in a submodule is %s, %v", digest, err)
	}
	head := &Commit{Tree: tree}
	if _, err := head.Child(Change{Files: map[string][]byte{"lib/compose.yaml": nil}}); err == nil || !strings.Contains(err.Error(), "is in the submodule lib") {
		t.Errorf("edit a file in a submodule: %v", err)
	}
	if more := server.asks.Load() - asks; more != 0 {
		t.Errorf("%d requests", more)
	}
}

func TestSubmoduleRefusalsNameTheRemedy(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib := r.sibling("lib")
	pushed := lib.push("one", map[string]string{"a": "1"})
	lib.git("commit", "-q", "--allow-empty", "-m", "not pushed")
	server, other := newGitServer(t, r), newGitServer(t, r)
	r.pin("unlisted", "", pushed)
	r.pin("unpushed", "../lib.git", lib.git("rev-parse", "HEAD"))
	r.pin("absent", "../absent.git", pushed)
	r.pin("path", lib.bare, pushed)
	r.pin("above", "../../lib.git", pushed)
	r.pin("helper", "ext::command", pushed)
	r.pin("loopback", other.URL+"/lib.git", pushed)
	r.pin("down", "../down.git", pushed)
	id := r.push("one", nil)
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/down.git") {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	syncer := New(Config{Dir: t.TempDir()})
	tree := follow(t, syncer, server.source(), tokenCredential).commit(id).Tree
	for submodule, words := range map[string]string{
		"unlisted": "has no URL in .gitmodules", "unpushed": "push the commit", "absent": "gitswarm source set", "path": "has a local path",
		"above": "invalid URL", "helper": "invalid URL", "loopback": "local address 127.0.0.1",
	} {
		expectRefusal(t, tree, submodule, words)
	}
	if asks := other.asks.Load(); asks != 0 {
		t.Errorf("%d requests to another server on a loopback address", asks)
	}
	if _, err := tree.ReadDir("down"); err == nil || errors.As(err, new(*Unusable)) {
		t.Errorf("a server that is down: got %v, want an error that is retried", err)
	}
	if !tree.LacksSubmodule([]string{"unpushed/"}) || tree.LacksSubmodule([]string{"shop/"}) {
		t.Error("failures are attributed to the wrong stacks")
	}

	kept := func() *Tree {
		commit, err := syncer.Commit(server.source(), swarm.NewRevision("main", id))
		if err != nil {
			t.Fatal(err)
		}
		return commit.Tree
	}
	packs := server.packs.Load()
	if expectRefusal(t, kept(), "unpushed", "push the commit"); server.packs.Load() != packs {
		t.Error("the history was searched again, although no ref has moved")
	}
	lib.git("push", "-q", "origin", "HEAD")
	expectFile(t, kept(), "unpushed/a", "1")
}

func TestSubmoduleURLsDecideWhoGetsTheCredential(t *testing.T) {
	const https, scp = "https://git.example.org/team/app.git", "git@git.example.org:team/app.git"
	for _, c := range []struct {
		source, url string
		reviewed    bool
		want        string
	}{
		{https, "../lib.git", true, "+https://git.example.org/team/lib.git https://git.example.org/team/lib.git"},
		{https, "./lib", true, "+https://git.example.org/team/app.git/lib https://git.example.org/team/app.git/lib"},
		{https, "git@git.example.org:x/lib.git", true, "+https://git.example.org/x/lib.git https://git.example.org/x/lib.git"},
		{https, "http://git.example.org/x/lib", true, "+https://git.example.org/x/lib https://git.example.org/x/lib"},
		{https, "https://git.example.org:8443/x/lib", true, "https://git.example.org:8443/x/lib(not local)"},
		{https, "ssh://git@other.example.org:2222/x/lib", true, "https://other.example.org/x/lib(not local)"},
		{https, "git://other.example.org/x/lib", true, "https://other.example.org/x/lib(not local)"},
		{https, "../lib.git", false, "https://git.example.org/team/lib.git"},
		{https, "https://other.example.org/x/lib", false, "https://other.example.org/x/lib(public)"},
		{scp, "../../x/lib.git", true, "+git.example.org:22:x/lib.git https://git.example.org/x/lib.git(not local)"},
		{scp, "https://git.example.org/x/lib", true, "+git.example.org:22:x/lib https://git.example.org/x/lib(not local)"},
		{scp, "https://git.example.org:8443/x/lib", false, "https://git.example.org:8443/x/lib(public)"},
		{scp, "git@other.example.org:x/lib", true, "https://other.example.org/x/lib(not local)"},
		{"ssh://me@git.example.org:2222/team/app", "git@git.example.org:/x/lib", true, "+git.example.org:2222:/x/lib https://git.example.org/x/lib(not local)"},
		{"/srv/app.git", "git@git.example.org:x/lib", true, "https://git.example.org/x/lib(not local)"},
	} {
		source, err := parseURL(c.source)
		if err != nil {
			t.Fatal(err)
		}
		where, err := (&superproject{where: source}).resolve(c.url)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, route := range (submoduleAccess{where: source}).routes(where, tokenCredential, c.reviewed) {
			text := route.where.String()
			if route.credential.Password != "" {
				text = "+" + text
			}
			switch guard := route.transport; {
			case guard.host == route.where.hostname():
			case guard.forbidden(netip.MustParseAddr("10.0.0.1")):
				text += "(public)"
			case guard.forbidden(netip.IPv6Loopback()):
				text += "(not local)"
			}
			got = append(got, text)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s in %s: got %v, want %s", c.url, c.source, got, c.want)
		}
	}
}

func TestAPullRequestReadsOnlyThePrivateRepositoriesThatTheBranchNames(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib, deep, secret, public := r.sibling("lib"), r.sibling("deep"), r.sibling("secret"), r.sibling("public")
	private := secret.push("one", map[string]string{"key": "private"})
	lib.pin("deep", "../deep.git", deep.push("one", map[string]string{"d": "deep"}))
	first := lib.push("one", map[string]string{"a": "1"})
	r.pin("lib", "../lib.git", first)
	r.pin("same", "../lib.git", first)
	deployed := r.push("one", nil)

	r.git("switch", "-q", "-c", "feature")
	lib.pin("secret", "../secret.git", private)
	r.pin("lib", "", lib.push("two", map[string]string{"a": "2"}))
	r.pin("secret", "../secret.git", private)
	r.pin("public", "../public.git", public.push("one", map[string]string{"p": "public"}))
	r.push("two", nil)

	server := newGitServer(t, r)
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _, sent := r.BasicAuth(); sent && (strings.HasPrefix(r.URL.Path, "/secret") || strings.HasPrefix(r.URL.Path, "/public")) {
				t.Errorf("the credential was sent for %s", r.URL.Path)
			}
			if strings.HasPrefix(r.URL.Path, "/public") {
				r.SetBasicAuth("git", token)
			}
			next.ServeHTTP(w, r)
		})
	})
	for _, source := range []swarm.Source{server.source(), r.source()} {
		syncer := New(Config{Dir: t.TempDir()})
		follow(t, syncer, source, tokenCredential).commit(deployed)
		source.ID, source.Branch, source.Status.Head = source.ID+"-merge", "feature", swarm.NewRevision("main", deployed)
		head, err := syncer.Fetch(t.Context(), source, tokenCredential)
		if err != nil {
			t.Fatal(err)
		}
		merged, err := syncer.Merge(t.Context(), source, tokenCredential, "main")
		if err != nil {
			t.Fatal(err)
		}
		for _, tree := range []*Tree{head.Tree, merged.Commit.Tree} {
			expectFile(t, tree, "lib/a", "2")
			expectFile(t, tree, "same/a", "1")
			expectFile(t, tree, "lib/deep/d", "deep")
			expectRefusal(t, tree, "secret", "merge its entry")
			expectRefusal(t, tree, "lib/secret", "merge its entry")
			if source.URL != r.source().URL {
				expectFile(t, tree, "public/p", "public")
			}
		}
	}
}

func TestASubmoduleBumpFetchesOnlyTheChange(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib := r.sibling("lib")
	noise := make([]byte, 1<<20)
	rand.Read(noise)
	first := lib.push("one", map[string]string{"noise": string(noise), "a": "1"})
	second := lib.push("two", map[string]string{"a": "2"})
	lib.git("switch", "-q", "-c", "side")
	onSide := lib.push("three", map[string]string{"a": "3"})
	lib.push("four", nil)
	lib.git("switch", "-q", "main")
	lib.push("five", nil)

	ssh := newSSHServer(t, filepath.Dir(r.bare))
	credential := swarm.Credential{Password: token, SSHKey: ssh.user, KnownHosts: ssh.knownHosts()}
	for _, source := range []swarm.Source{newGitServer(t, r).source(), ssh.source()} {
		dir := t.TempDir()
		r.pin("lib", "../lib.git", first)
		id := r.push("pin", nil)
		f := follow(t, New(Config{Dir: dir}), source, credential)
		old := f.commit(id).Tree
		expectFile(t, old, "lib/a", "1")
		for i, pinned := range []string{second, onSide} {
			r.pin("lib", "", pinned)
			id = r.push("bump", nil)
			f.ask()
			expectFile(t, f.commit(id).Tree, "lib/a", fmt.Sprint(i+2))
		}
		expectFile(t, old, "lib/noise", string(noise))
		if size := diskUse(t, dir); size > 3<<19 {
			t.Errorf("%s: %d bytes were stored for a submodule of 1 MiB", source.URL, size)
		}
	}
}

func TestSubmodulesAreCachedEncryptedAndSwept(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.pin("lib", "../lib.git", r.sibling("lib").push("one", map[string]string{"a": "1", "large": pointerTo("certificate")}))
	id := r.push("one", nil)
	server := newGitServer(t, r)
	large := newLargeStore(server, "certificate")
	server.meddle(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/repo.git/info/lfs") {
				t.Error("the superproject was asked for a submodule's file")
			}
			r.URL.Path = strings.Replace(r.URL.Path, "/lib.git/info/lfs", "/repo.git/info/lfs", 1)
			large.serve(next).ServeHTTP(w, r)
		})
	})
	config, source := Config{Dir: t.TempDir(), Keyring: keyring(t)}, server.source()
	syncer := New(config)
	tree := follow(t, syncer, source, tokenCredential).commit(id).Tree
	expectFile(t, tree, "lib/large", "certificate")
	if !sealedBy(t, config.Dir, config.Keyring.Current()) {
		t.Error("a pack is not encrypted")
	}
	folders := func() []string {
		if err := syncer.Sweep([]swarm.Source{source}); err != nil {
			t.Fatal(err)
		}
		names, _ := filepath.Glob(filepath.Join(config.Dir, "*"+submoduleInfix+"*"))
		return names
	}
	restarted := func() ([]byte, error) { // a leader that has no credential yet
		commit, err := New(config).Commit(source, swarm.NewRevision("main", id))
		if err != nil {
			t.Fatal(err)
		}
		return commit.Tree.ReadFile("lib/a", 9)
	}
	kept := folders()
	if data, err := restarted(); len(kept) != 1 || string(data) != "1" {
		t.Fatalf("a sweep left %v, and a new process read %q, %v", kept, data, err)
	}

	if err := os.Chtimes(kept[0], time.Time{}, time.Now().Add(-submoduleKept)); err != nil {
		t.Fatal(err)
	}
	if left := folders(); len(left) != 0 {
		t.Errorf("an unused submodule is kept: %v", left)
	}
	if _, err := restarted(); !errors.Is(err, errNotWatched) {
		t.Errorf("without a credential: got %v, want an error that is retried", err)
	}
	_, _ = tree.ReadFile("lib/a", 9) // may notice that its objects are gone
	expectFile(t, tree, "lib/a", "1")
}

func TestALocalSourceReadsItsCheckedOutSubmodules(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lib := r.sibling("lib")
	lib.write(map[string]string{"dist/app.js": "tracked", ".gitignore": "*.log\n"})
	pinned := lib.push("one", nil)
	r.git("-c", "protocol.file.allow=always", "submodule", "add", "-q", lib.bare, "cloned")
	r.git("clone", "-q", lib.bare, "embedded")
	r.git("submodule", "add", "-q", "../gone.git", "embedded")
	r.pin("missing", "../gone.git", pinned)
	id := r.push("one", map[string]string{".gitignore": "dist/\n", "cloned/logs/x.log": "ignored"})
	if err := os.RemoveAll(lib.bare); err != nil {
		t.Fatal(err)
	}
	tree := follow(t, New(Config{Dir: t.TempDir()}), swarm.Source{ID: "s1", URL: r.work}, swarm.Credential{}).commit(id).Tree
	for _, tree := range []*Tree{tree, r.tree().WithCheckout(filepath.Join(r.work, ".git")), uploaded(t, r.work)} {
		expectFile(t, tree, "cloned/dist/app.js", "tracked")
		expectFile(t, tree, "embedded/dist/app.js", "tracked")
		expectRefusal(t, tree, "missing", "git submodule update --init")
		if _, err := tree.Stat("cloned/logs/x.log"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a file that the submodule ignores: %v", err)
		}
	}
}

// uploaded returns a work tree as `apply` sends it.
func uploaded(t *testing.T, root string) *Tree {
	archive, err := worktree.Pack(root, root, worktree.LocalData, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for reader := tar.NewReader(archive); ; {
		header, err := reader.Next()
		if err != nil {
			break
		}
		data, _ := io.ReadAll(reader)
		if name := filepath.Join(dir, header.Name); header.Typeflag == tar.TypeDir {
			err = os.MkdirAll(name, 0o755)
		} else {
			err = os.WriteFile(name, data, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	commit, err := FromDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return commit.Tree
}

func TestSubmodulesNestOnlySoDeep(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	id := r.push("one", map[string]string{"a": "1"})
	for range maxSubmoduleDepth + 1 {
		r.pin("s", "../repo.git", id)
		id = r.push("nest", nil)
	}
	tree := follow(t, New(Config{Dir: t.TempDir()}), r.source(), swarm.Credential{}).commit(id).Tree
	deepest := strings.Repeat("s/", maxSubmoduleDepth)
	expectFile(t, tree, deepest+"a", "1")
	expectRefusal(t, tree, deepest+"s", "is nested in more than")
}

func TestSubmoduleIsFoundOrSkippedAsGitDoesIt(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	pinned := r.sibling("lib").push("one", map[string]string{"a": "pinned"})
	r.pin("lib", "../lib", pinned)
	r.pin("optional", "../absent.git", pinned)
	r.git("config", "--file=.gitmodules", "submodule.optional.update", "none")
	id := r.push("one", map[string]string{"top": "top"})
	tree := follow(t, New(Config{Dir: t.TempDir()}), r.source(), swarm.Credential{}).commit(id).Tree
	expectFile(t, tree, "lib/a", "pinned")
	if entries, err := tree.ReadDir("optional"); err != nil || len(entries) > 0 {
		t.Errorf("a submodule with update = none has %v, %v", entries, err)
	}
}
