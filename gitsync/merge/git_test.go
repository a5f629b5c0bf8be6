package merge

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// gitObjects implements Objects with the objects of a real git repository, loaded into memory.
type gitObjects struct {
	t       *testing.T
	dir     string
	objects map[ID][]byte
}

func newGitObjects(t *testing.T) *gitObjects {
	t.Helper()
	privileges.Require(t, privileges.Programs("git"))
	g := &gitObjects{t: t, dir: t.TempDir(), objects: map[ID][]byte{}}
	g.run("", "init", "-q", "--bare", ".")
	return g
}

// run runs git and returns its output. A non-zero exit fails the test, except for merge-tree and
// merge-base, which use it to report a conflict or a missing base.
func (g *gitObjects) run(input string, args ...string) string {
	g.t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stdin = g.dir, strings.NewReader(input)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null")
	out, err := cmd.Output()
	if err != nil && !slices.Contains([]string{"merge-tree", "merge-base"}, args[0]) {
		g.t.Fatalf("git %s: %v", strings.Join(args, " "), err)
	}
	return string(out)
}

func (g *gitObjects) id(text string) (id ID) {
	g.t.Helper()
	if n, err := hex.Decode(id[:], []byte(text)); err != nil || n != len(id) {
		g.t.Fatalf("invalid object ID %q", text)
	}
	return id
}

// load reads all of the repository's objects into memory.
func (g *gitObjects) load() {
	all := g.run("", "cat-file", "--batch-all-objects", "--batch")
	for all != "" {
		header, rest, _ := strings.Cut(all, "\n")
		var id, kind string
		var size int
		if _, err := fmt.Sscan(header, &id, &kind, &size); err != nil {
			g.t.Fatal(err)
		}
		g.objects[g.id(id)], all = []byte(rest[:size]), rest[size+1:]
	}
}

// refs maps each branch to the object ID selected by a for-each-ref format, such as "%(tree)".
func (g *gitObjects) refs(format string) map[string]ID {
	refs := map[string]ID{}
	for line := range strings.SplitSeq(strings.TrimSpace(g.run("", "for-each-ref", "--format=%(refname:short) "+format)), "\n") {
		name, id, _ := strings.Cut(line, " ")
		refs[name] = g.id(id)
	}
	return refs
}

func (g *gitObjects) Folder(id ID) (entries []Entry, err error) {
	for rest := g.objects[id]; len(rest) > 0; {
		header, after, _ := bytes.Cut(rest, []byte{0})
		mode, name, _ := strings.Cut(string(header), " ")
		entries = append(entries, Entry{Name: name, Mode: modes[mode], ID: ID(after[:20])})
		rest = after[20:]
	}
	return entries, nil
}

func (g *gitObjects) File(id ID) ([]byte, error) { return g.objects[id], nil }

func (g *gitObjects) AddFolder(entries []Entry) (ID, error) {
	sorted := func(e Entry) string { return e.Name + map[bool]string{true: "/"}[e.Mode.IsDir()] }
	entries = slices.SortedFunc(slices.Values(entries), func(a, b Entry) int { return strings.Compare(sorted(a), sorted(b)) })
	var content []byte
	for _, e := range entries {
		for mode, fileMode := range modes {
			if fileMode == e.Mode {
				content = append(append(content, mode+" "+e.Name+"\x00"...), e.ID[:]...)
			}
		}
	}
	return g.add("tree", content), nil
}

func (g *gitObjects) AddFile(content []byte) (ID, error) { return g.add("blob", content), nil }

func (g *gitObjects) add(kind string, content []byte) ID {
	id := sha1.Sum(append(fmt.Appendf(nil, "%s %d\x00", kind, len(content)), content...))
	g.objects[id] = content
	return id
}

var modes = map[string]fs.FileMode{
	"40000": fs.ModeDir | 0o755, "100644": 0o644, "100755": 0o755, "120000": fs.ModeSymlink | 0o777,
}
