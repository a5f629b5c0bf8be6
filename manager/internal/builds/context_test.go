package builds

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/swarm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type files = map[string]string

// commitOf merges sets of files. "-> x" is a symlink, and the prefix "+x " makes a file executable.
func commitOf(t *testing.T, sets ...files) *gitsync.Commit {
	dir, all := t.TempDir(), files{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	for name, text := range all {
		name = filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		if target, link := strings.CutPrefix(text, "-> "); link {
			must(t, os.Symlink(target, name))
		} else if text, executable := strings.CutPrefix(text, "+x "); executable {
			must(t, os.WriteFile(name, []byte(text), 0o755))
		} else {
			must(t, os.WriteFile(name, []byte(text), 0o644))
		}
	}
	commit, err := gitsync.FromDir(dir)
	must(t, err)
	return commit
}

var (
	appSpec  = swarm.BuildSpec{Context: "app", Dockerfile: "app/Dockerfile", Contexts: []swarm.NamedContext{{Name: "lib", Path: "lib"}}}
	appFiles = files{
		"app/Dockerfile": "FROM x", "app/.dockerignore": "\ufeffsrc/logs\r\n!src/logs/keep\r\nDockerfile\r\n", "app/README": "a",
		"app/src/main": "a", "app/src/link": "-> main", "app/src/logs/old": "a", "app/src/logs/keep": "+x a", "lib/util": "a",
	}
)

func TestDigestCoversExactlyWhatIsRead(t *testing.T) {
	digest := func(change files) swarm.Digest {
		set, err := listFiles(t.Context(), commitOf(t, appFiles, change).Tree, appSpec)
		must(t, err)
		return set.digest(map[string][]string{mainContext: {"src", "go.*", "[id]", "deep/**/x"}})
	}
	base := digest(nil)
	for differs, changes := range map[bool][]files{
		false: {{"app/README": "b"}, {"app/src/logs/old": "b"}, {"app/src2": "a"}, {"elsewhere": "a"}},
		true: {
			{"app/src/main": "b"}, {"app/src/main": "+x a"}, {"app/src/link": "-> logs"}, {"app/src/link": "main"}, {"app/src/logs/keep": "+x b"},
			{"app/go.sum": "a"}, {"app/[id]": "a"}, {"app/deep/a/b/x": "a"}, {"lib/util": "b"}, {"lib/.dockerignore": "*"}, {"app/Dockerfile.dockerignore": ""},
		},
	} {
		for _, change := range changes {
			if got := digest(change) != base; got != differs {
				t.Errorf("%v: digest changed = %t", change, got)
			}
		}
	}
}

func TestArchiveOmitsIgnoredFilesExceptTheDockerfile(t *testing.T) {
	set, err := listFiles(t.Context(), commitOf(t, appFiles, files{"private": "a"}).Tree, appSpec)
	must(t, err)
	var data bytes.Buffer
	must(t, set.writeArchive(&data, appSpec))
	got, r := "", tar.NewReader(&data)
	for h, err := r.Next(); err == nil; h, err = r.Next() {
		got += fmt.Sprintf("%s:%o%s ", h.Name, h.Mode, h.Linkname)
	}
	const want = "app:755 lib:755 app/Dockerfile:644 app/.dockerignore:644 app/README:644 app/src:755 app/src/link:777main " +
		"app/src/logs:755 app/src/logs/keep:755 app/src/main:644 lib/util:644 "
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestUnusableFilesAreInputErrors(t *testing.T) {
	for name, text := range (files{
		"app/.dockerignore": "[",
		"lib/.dockerignore": "a\rb\r",
		"app/model":         "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("a", 64) + "\nsize 5\n",
	}) {
		set, err := listFiles(t.Context(), commitOf(t, appFiles, files{name: text}).Tree, appSpec)
		if err == nil {
			err = set.writeArchive(new(bytes.Buffer), appSpec)
		}
		if _, bad := errors.AsType[*InputError](err); !bad || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestASubmoduleIsEnteredOnlyIfTheContextIncludesItsFiles(t *testing.T) {
	for ignore, entered := range map[string]bool{"": true, "sub": false, "*\n!Dockerfile\n!*.go": false, "sub\n!sub/file": true, "sub\n!**/file": true} {
		dir := t.TempDir()
		must(t, os.MkdirAll(filepath.Join(dir, "sub", ".git"), 0o755)) // not checked out
		must(t, os.WriteFile(filepath.Join(dir, ".dockerignore"), []byte(ignore), 0o644))
		commit, err := gitsync.FromDir(dir)
		must(t, err)
		_, err = listFiles(t.Context(), commit.Tree, swarm.BuildSpec{Context: "."})
		if _, refused := errors.AsType[*InputError](err); refused != entered || !refused && err != nil {
			t.Errorf(".dockerignore %q: %v", ignore, err)
		}
	}
}
