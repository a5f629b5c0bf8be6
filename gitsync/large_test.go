package gitsync

import (
	"bytes"
	"fmt"
	"os/exec"
	"testing"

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
