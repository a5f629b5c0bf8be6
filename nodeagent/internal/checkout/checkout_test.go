package checkout

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// revision returns the part that a script creates.
func revision(t *testing.T, subpath, script string) Part {
	t.Helper()
	dir := t.TempDir()
	shell(t, dir, script+"; find . -type f -exec touch -d 2020-01-01 {} +")
	return Part{Subpath: subpath, Content: swarm.Digest(script), Source: dir}
}

type fixture struct {
	*testing.T
	dir string
}

func checkedOut(t *testing.T, part Part) fixture {
	t.Helper()
	f := fixture{t, filepath.Join(t.TempDir(), "volume")}
	if err := Create(f.dir); err != nil {
		t.Fatal(err)
	}
	f.update(part)
	return f
}

func (f fixture) update(part Part, mountPoints ...string) Conflicts {
	f.Helper()
	conflicts, err := Update(f.dir, part, mountPoints)
	if err != nil {
		f.Fatal(err)
	}
	return conflicts
}

func (f fixture) run(script string) string { return shell(f.T, filepath.Join(f.dir, dataDir), script) }

func (f fixture) has(want string) {
	f.Helper()
	if got := f.run(`find . ! -type d | sort | while read -r f; do echo "${f#./}=$(readlink "$f" || tr -d '\0' <"$f")"; done`); got != want {
		f.Errorf("the checkout has %q, want %q", got, want)
	}
}

func TestAnUpdateIsNoWrite(t *testing.T) {
	one := revision(t, ".", "mkdir a b; echo 1 >a/x; echo 1 >b/y; echo 1 >c; echo 1 >run; ln -s c l")
	f := checkedOut(t, one)
	f.update(revision(t, ".", "mkdir c; echo 2 >a; echo 2 >c/z; echo 1 >run; chmod +x run; ln -s a l"))
	f.has("a=2 c/z=2 l=a run=1")
	f.run("test -x run; test ! -e b")
	f.update(one)
	f.has("a/x=1 b/y=1 c=1 l=c run=1")
	if !unwritten.Is(f.dir) {
		t.Error("the checkout counts as written")
	}
}

func TestAnUpdateChangesOnlyWhatGitHasChanged(t *testing.T) {
	f := checkedOut(t, revision(t, ".", "for f in changed edited deleted dropped dropped-edited; do echo 1 >$f; done"))
	f.run("echo ours >edited; echo ours >dropped-edited; echo ours >upload; rm deleted")
	conflicts := f.update(revision(t, ".", "echo 2 >changed; echo 1 >edited; echo 1 >deleted; echo 2 >new"))
	f.has("changed=2 dropped-edited=ours edited=ours new=2 upload=ours")
	if !reflect.DeepEqual(conflicts, Conflicts{}) {
		t.Errorf("conflicts: %+v", conflicts)
	}
	f.update(Nothing)
	f.has("dropped-edited=ours edited=ours upload=ours")
}

func TestGitReplacesWrittenTextUntilARollbackButNeverADatabase(t *testing.T) {
	one := revision(t, ".", "echo 1 >config; echo 1 >rows")
	f := checkedOut(t, one)
	f.run(`echo ours >config; printf 'ours\0' >rows`)
	conflicts := f.update(revision(t, ".", "echo 2 >config; echo 2 >rows"))
	f.has("config=2 rows=ours")
	if want := (Conflicts{Replaced: []string{"config"}, Kept: []string{"rows"}}); !reflect.DeepEqual(conflicts, want) {
		t.Errorf("conflicts: %+v, want %+v", conflicts, want)
	}
	f.update(one)
	f.has("config=ours rows=ours")
}

func TestMountedFilesKeepTheirInodes(t *testing.T) {
	single := func(script string) Part {
		part := revision(t, "single", script)
		part.Source, part.IsFile = filepath.Join(part.Source, "f"), true
		return part
	}
	f := checkedOut(t, revision(t, ".", "echo 1 >single; echo 1 >covered; echo 1 >dropped"))
	f.update(single("echo 1 >f"))
	before := f.run("ls -i covered dropped single")
	f.update(revision(t, ".", "echo 22 >single; echo 2 >covered"), "covered", "dropped")
	f.update(single("echo 3 >f"))
	f.has("covered=2 dropped=1 single=3")
	if after := f.run("ls -i covered dropped single"); after != before {
		t.Errorf("the inodes are %s, and were %s", after, before)
	}
}

func TestNoLinkOfAContainerLeadsAnUpdateOutside(t *testing.T) {
	outside := t.TempDir()
	shell(t, outside, "echo 1 >file")
	f := checkedOut(t, revision(t, ".", "mkdir sub; echo 1 >sub/file"))
	f.run("rm -r sub; ln -s " + outside + " sub")
	f.update(revision(t, ".", "mkdir sub; echo 2 >sub/file; echo 2 >sub/new"))
	f.update(revision(t, ".", "echo 3 >other"))
	if got := shell(t, outside, "ls; cat file"); got != "file 1" {
		t.Errorf("the other directory has %q", got)
	}
}

func TestAPartFitsOnlyWhereItsFilesAgree(t *testing.T) {
	f := checkedOut(t, revision(t, "static", "echo 1 >site.css"))
	for _, c := range []struct {
		subpath, script string
		want            bool
	}{
		{"static", "echo 1 >site.css", true},
		{"static", "echo 2 >site.css", false},
		{"media", "echo 2 >site.css", true},
		{".", "mkdir static; echo 1 >static/site.css; echo 2 >main.py", true},
		{".", "mkdir static; echo 2 >static/site.css", false},
		{".", "mkdir static; echo 1 >static/site.css; echo 1 >static/new.css", false},
	} {
		if got, err := Fits(f.dir, revision(t, c.subpath, c.script)); got != c.want || err != nil {
			t.Errorf("%s with %q: Fits = %v, %v", c.subpath, c.script, got, err)
		}
	}
}

func TestAMergeLosesNoWrittenFile(t *testing.T) {
	volume := checkedOut(t, revision(t, ".", "echo 2 >code; echo 1 >config"))
	other := checkedOut(t, revision(t, ".", "echo 1 >code; echo 1 >config"))
	volume.run("echo older >both; touch -d 2021-01-01 both; echo a >a")
	other.run("echo newer >both; mkdir d; echo b >d/b; echo ours >config; touch code")
	if err := Merge(other.dir, volume.dir); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(other.dir); err != nil {
		t.Fatal(err)
	}
	volume.has("a=a both=newer code=2 config=ours d/b=b")
	if got := volume.run("cat ../replaced/*/both"); got != "older" {
		t.Errorf("the older file has %q", got)
	}
}

func TestOnlyOtherContentIsAWrite(t *testing.T) {
	f := checkedOut(t, revision(t, ".", "echo 1 >touched; echo 1 >rewritten"))
	if f.run("touch touched; echo 1 >rewritten"); !unwritten.Is(f.dir) {
		t.Error("the same content counts as a write")
	}
	if f.run("echo 2 >rewritten"); unwritten.Is(f.dir) {
		t.Error("other content of the same size does not count")
	}
}
