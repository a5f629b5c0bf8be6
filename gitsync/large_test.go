package gitsync

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/pack"
	"github.com/gitswarm/gitswarm/swarm"
)

// importFiles commits n files to the bare repository, packed as a server keeps them.
func (r *repository) importFiles(n int, file func(i int) (name string, content []byte)) {
	r.t.Helper()
	stream := bytes.NewBufferString("commit refs/heads/main\ncommitter Ana <ana@example.org> 1700000000 +0000\ndata 0\n")
	for i := range n {
		name, content := file(i)
		fmt.Fprintf(stream, "M 100644 inline %s\ndata %d\n", name, len(content))
		stream.Write(content)
	}
	cmd := exec.Command("git", "-c", "fastimport.unpackLimit=0", "fast-import", "--quiet")
	cmd.Dir, cmd.Env, cmd.Stdin = r.bare, gitEnv(), stream
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("git fast-import: %v\n%s", err, out)
	}
}

func TestAFileLargerThanADeltaBaseIsRead(t *testing.T) {
	if testing.Short() {
		t.Skip("hashes 128 MiB several times")
	}
	r := newRepository(t)
	r.importFiles(1, func(int) (string, []byte) { return "huge", make([]byte, pack.MaxBase+1) })
	commit, err := New(Config{Dir: t.TempDir()}).Fetch(t.Context(), r.source(), swarm.Credential{})
	if err != nil {
		t.Fatal(err)
	}
	if data, err := commit.Tree.ReadFile("huge", 1<<30); err != nil || len(data) != pack.MaxBase+1 {
		t.Errorf("read %d bytes: %v", len(data), err)
	}
}

// BenchmarkReadAllFiles reads 50,000 similar files, which git stores as chains of deltas.
func BenchmarkReadAllFiles(b *testing.B) {
	r := newRepository(b)
	r.importFiles(50_000, func(i int) (string, []byte) {
		return fmt.Sprintf("site/%d/%d.html", i%500, i), fmt.Appendf(bytes.Repeat([]byte("<p>Some text.</p>\n"), 50+i%50), "%d\n", i)
	})
	for name, source := range map[string]swarm.Source{"local": r.source(), "remote": newGitServer(b, r).source()} {
		commit, err := New(Config{Dir: b.TempDir()}).Fetch(b.Context(), source, tokenCredential)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				err := commit.Tree.Walk(b.Context(), "", func(path string, entry Entry) (err error) {
					if !entry.IsDir() {
						_, err = commit.Tree.ReadFile(path, 1<<20)
					}
					return err
				})
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestOnlyTheReaderOfADirectoryWithTooManyFilesFails(t *testing.T) {
	if testing.Short() {
		t.Skip("walks a million files several times")
	}
	r := newRepository(t)
	write := func(kind string, data []byte) []byte {
		cmd := exec.Command("git", "hash-object", "-w", "--literally", "--stdin", "-t", kind)
		cmd.Dir, cmd.Env, cmd.Stdin = r.bare, gitEnv(), bytes.NewReader(data)
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		id := plumbing.NewHash(string(bytes.TrimSpace(out)))
		return id[:]
	}
	file, site := write("blob", []byte("1")), []byte(nil)
	for dir := range 50 { // no two are equal
		var entries []byte
		for i := range maxFiles / 50 {
			entries = fmt.Appendf(entries, "100644 %02d%05d\x00%s", dir, i, file)
		}
		site = fmt.Appendf(site, "40000 %02d\x00%s", dir, write("tree", entries))
	}
	deploy := write("tree", fmt.Appendf(nil, "100644 a\x00%s40000 site\x00%s", file, write("tree", site)))
	root := write("tree", fmt.Appendf(nil, "40000 deploy\x00%s", deploy))
	r.run(r.bare, "sh", "-c", fmt.Sprintf("git update-ref refs/heads/main $(git commit-tree -m large %x)", root))
	r.run(r.bare, "git", "config", "pack.window", "0")
	r.run(r.bare, "git", "config", "uploadpack.allowFilter", "true")
	r.run(r.bare, "git", "config", "uploadpack.allowAnySHA1InWant", "true")
	source := newGitServer(t, r).source()
	for _, source.Path = range []string{"", "deploy"} {
		tree := fetch(t, New(Config{Dir: t.TempDir()}), source).Tree
		expectFile(t, tree, "deploy/a", "1")
		if err := tree.Walk(t.Context(), "deploy/site", func(string, Entry) error { return nil }); !errors.Is(err, ErrTooManyFiles) {
			t.Errorf("path %q: got %v, want too many files", source.Path, err)
		}
	}
}
