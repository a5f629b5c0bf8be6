package gitsync

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func largeID(content string) string {
	sum := sha256.Sum256([]byte(content))
	return hex.EncodeToString(sum[:])
}

func pointerTo(content string) string {
	return fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", largeID(content), len(content))
}

// largeStore is a server of Git LFS before the git server.
type largeStore struct {
	contents map[string]string // by id
	href     string            // of downloads, without the id
	password string            // that it wants for both steps
	asked    atomic.Int64
}

func (l *largeStore) serve(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, download := strings.CutPrefix(r.URL.Path, "/large/")
		batch := r.URL.Path == "/repo.git/info/lfs/objects/batch" && r.Method == http.MethodPost
		if !download && !batch {
			next.ServeHTTP(w, r)
			return
		}
		l.asked.Add(1)
		if _, password, _ := r.BasicAuth(); password != l.password {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if download {
			_, _ = io.WriteString(w, l.contents[id])
			return
		}
		var question struct{ Objects []struct{ Oid string } }
		if json.NewDecoder(r.Body).Decode(&question) != nil || len(question.Objects) != 1 || r.Header.Get("Accept") != "application/vnd.git-lfs+json" {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		id = question.Objects[0].Oid
		if _, there := l.contents[id]; !there {
			fmt.Fprintf(w, `{"objects": [{"oid": %q, "error": {"code": 404, "message": "Object does not exist"}}]}`, id)
			return
		}
		fmt.Fprintf(w, `{"transfer": "basic", "objects": [{"oid": %q, "actions": {"download": {"href": %q}}}]}`, id, l.href+id)
	})
}

func newLargeStore(server *gitServer, contents ...string) *largeStore {
	l := &largeStore{contents: map[string]string{}, href: server.URL + "/large/", password: token}
	for _, content := range contents {
		l.contents[largeID(content)] = content
	}
	server.meddle(l.serve)
	return l
}

func TestFilesOfGitLFSAreFetchedOnceWhenTheyAreRead(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	id := r.push("one", map[string]string{"a.pem": pointerTo("certificate"), "unread": pointerTo("x"), "missing": pointerTo("y"), "wrong": pointerTo("wrong")})
	server := newGitServer(t, r)
	large := newLargeStore(server, "certificate")
	large.contents[largeID("wrong")] = "WRONG"
	syncer := New(Config{Dir: t.TempDir()})
	tree := follow(t, syncer, server.source(), tokenCredential).commit(id).Tree
	if asked := large.asked.Load(); asked != 0 {
		t.Errorf("%d requests before a file was read", asked)
	}

	for range 2 {
		if got := read(t, tree, "a.pem"); got != "certificate" {
			t.Errorf("read %q", got)
		}
	}
	if asked := large.asked.Load(); asked != 2 {
		t.Errorf("%d requests for one file, want 2", asked)
	}
	if entry, err := tree.Stat("a.pem"); err != nil || entry.Size != int64(len("certificate")) {
		t.Errorf("stat: %d bytes, %v", entry.Size, err)
	}
	if _, err := tree.ReadFile("a.pem", 3); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a file beyond the limit: %v", err)
	}
	if _, err := tree.ReadFile("missing", 99); !errors.As(err, new(*Unusable)) || !strings.Contains(err.Error(), "git lfs push --all") {
		t.Errorf("a file that the server does not have: %v", err)
	}
	if _, err := tree.ReadFile("wrong", 99); err == nil || !strings.Contains(err.Error(), "corrupt") {
		t.Errorf("a file with other content: %v", err)
	}

	// Whoever opens the kept commit needs no credential.
	kept, err := syncer.Commit(server.source(), swarm.NewRevision("main", id))
	if err != nil {
		t.Fatal(err)
	}
	large.contents[largeID("x")] = "x"
	if got := read(t, kept.Tree, "unread"); got != "x" {
		t.Errorf("read %q", got)
	}
}

func TestAServerWithoutGitLFSIsNamed(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	id := r.push("one", map[string]string{"a": pointerTo("certificate")})
	server := newGitServer(t, r)
	tree := follow(t, New(Config{Dir: t.TempDir()}), server.source(), tokenCredential).commit(id).Tree
	if _, err := tree.ReadFile("a", 99); !errors.As(err, new(*Unusable)) || !strings.Contains(err.Error(), "has not enabled for the repository") {
		t.Errorf("got %v", err)
	}
}

func TestCredentialsForGitLFSStayWithTheRepositorysServer(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	server := newGitServer(t, r)
	large := newLargeStore(server, "certificate")
	id := r.push("one", map[string]string{"a": pointerTo("certificate"), ".lfsconfig": "[lfs]\n\turl = " + strings.Replace(server.URL, "127.0.0.1", "localhost", 1) + "/repo.git/info/lfs\n"})
	f := follow(t, New(Config{Dir: t.TempDir()}), server.source(), tokenCredential)
	if _, err := f.commit(id).Tree.ReadFile("a", 99); !errors.As(err, new(*Unusable)) || !strings.Contains(err.Error(), ".lfsconfig points to a server other than") {
		t.Errorf("another server: %v", err)
	}
	if asked := large.asked.Load(); asked != 0 {
		t.Errorf("%d requests to another server", asked)
	}

	id = r.push("two", map[string]string{".lfsconfig": "[lfs]\n\turl = " + server.URL + "/repo.git/info/lfs\n"})
	f.ask()
	if got := read(t, f.commit(id).Tree, "a"); got != "certificate" {
		t.Errorf("read %q", got)
	}
}

func TestAServerOfGitLFSCannotSendUsToThisMachine(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	server := newGitServer(t, r)
	large := newLargeStore(server, "certificate")
	large.href = strings.Replace(large.href, "127.0.0.1", "localhost", 1) // this very server, by a name that is not the repository's
	id := r.push("one", map[string]string{"a": pointerTo("certificate")})
	tree := follow(t, New(Config{Dir: t.TempDir()}), server.source(), tokenCredential).commit(id).Tree
	if _, err := tree.ReadFile("a", 99); err == nil || !strings.Contains(err.Error(), "which is a local address") {
		t.Errorf("got %v", err)
	}
	if asked := large.asked.Load(); asked != 1 {
		t.Errorf("%d requests, want the first alone", asked)
	}
}

func TestAnSSHServerSaysWhereItsFilesOfGitLFSAre(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	server := newSSHServer(t, filepath.Dir(r.bare))
	web := newGitServer(t, r)
	newLargeStore(web, "certificate").password = "from-ssh"
	request := http.Request{Header: http.Header{}}
	request.SetBasicAuth("git", "from-ssh")
	server.large.Store(fmt.Sprintf(`{"href": %q, "header": {"Authorization": %q}}`, web.URL+"/repo.git/info/lfs", request.Header.Get("Authorization")))

	id := r.push("one", map[string]string{"a": pointerTo("certificate")})
	credential := swarm.Credential{SSHKey: server.user, KnownHosts: server.knownHosts()}
	tree := follow(t, New(Config{Dir: t.TempDir()}), server.source(), credential).commit(id).Tree
	if got := read(t, tree, "a"); got != "certificate" {
		t.Errorf("read %q", got)
	}
}

func TestARepositoryOfThisMachineHasItsFilesOfGitLFS(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	id := r.push("one", map[string]string{"a": pointerTo("certificate"), "missing": pointerTo("x"), "secret": "\x00GITCRYPT\x00abc"})
	name := largeID("certificate")
	folder := filepath.Join(r.bare, "lfs", "objects", name[:2], name[2:4])
	if err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(filepath.Join(folder, name), []byte("certificate"), 0o644)); err != nil {
		t.Fatal(err)
	}
	tree := follow(t, New(Config{Dir: t.TempDir()}), swarm.Source{ID: "s1", URL: r.bare, Branch: "main"}, swarm.Credential{}).commit(id).Tree
	if got := read(t, tree, "a"); got != "certificate" {
		t.Errorf("read %q", got)
	}
	for file, want := range map[string]string{"missing": "is stored in Git LFS", "secret": "is encrypted by git-crypt"} {
		if _, err := tree.ReadFile(file, 99); !errors.As(err, new(*Unusable)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestPointersAreToldFromOtherFiles(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for text, want := range map[string]bool{
		"version https://git-lfs.github.com/spec/v1\noid sha256:" + id + "\nsize 12345\n":                            true,
		"version https://git-lfs.github.com/spec/v1\r\noid sha256:" + id + "\r\nsize 12345\r\n":                      true,
		"version https://hawser.github.com/spec/v1\noid sha256:" + id + "\nsize 0\n":                                 true,
		"version https://git-lfs.github.com/spec/v1\next-0-foo sha256:" + id + "\noid sha256:" + id + "\nsize 123\n": true,
		"version https://git-lfs.github.com/spec/v1\noid sha256:" + id + "\nsize 12345\nand more\n":                  false,
		"version https://git-lfs.github.com/spec/v1\noid sha256:abc\nsize 12345\n":                                   false,
		"version 3\n": false,
		"":            false,
	} {
		if got, ok := readPointer([]byte(text)); ok != want || ok && got.id != id {
			t.Errorf("%q: got %v, %t", text, got, ok)
		}
	}
}
