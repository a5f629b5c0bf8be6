package validate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/files"
)

// countingTree counts the ReadDir calls for each directory.
type countingTree struct {
	compose.Tree
	listed map[string]int
}

func (t countingTree) ReadDir(dir string) ([]compose.Entry, error) {
	t.listed[dir]++
	return t.Tree.ReadDir(dir)
}

func TestWorkTreeCachesListings(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{".git/HEAD", "shop/compose.yaml", "blog/compose.yaml", "theme/.git", "theme/site.css"} {
		if err := os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	tree := newWorkTree(root, nil)
	counter := countingTree{tree.Tree, map[string]int{}}
	tree.Tree = counter
	for _, name := range []string{"shop/compose.yaml", "blog/compose.yaml"} {
		if _, err := files.Confine(tree).Read(name, 1); err != nil {
			t.Error(err)
		}
	}
	if _, err := files.Confine(tree).Read("theme/site.css", 1); err != nil {
		t.Errorf("read a file in a submodule: %v", err)
	}
	if counter.listed[""] != 1 {
		t.Errorf("directories were listed %v times, want once each", counter.listed)
	}
}

func TestWorkTreeSaysHowToCheckOutASubmodule(t *testing.T) {
	root := t.TempDir()
	cmd := exec.Command("sh", "-c", "git init -q && mkdir theme && git update-index --add --cacheinfo 160000,"+strings.Repeat("1", 40)+",theme")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := files.Confine(newWorkTree(root, nil)).Read("theme/site.css", 1); err == nil || !strings.Contains(err.Error(), "git submodule update --init") {
		t.Errorf("got %v, want the command that checks it out", err)
	}
}

func TestWorkTreeExposesGitLFSPointers(t *testing.T) {
	root := t.TempDir()
	pointer := "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("a", 64) + "\nsize 12\n"
	if err := os.WriteFile(filepath.Join(root, "cert.pem"), []byte(pointer), 0o644); err != nil {
		t.Fatal(err)
	}
	if head, err := files.Confine(newWorkTree(root, nil)).Head("cert.pem"); err != nil || !files.InLFS(head) {
		t.Errorf("Head = %q, %v; want the pointer", head, err)
	}
}
