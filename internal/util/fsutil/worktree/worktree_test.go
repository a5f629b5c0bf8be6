package worktree

import (
	"archive/tar"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Like C:\ on Windows, "." is its own parent without being "/".
func TestRepositorySearchEndsAtAnyRoot(t *testing.T) {
	t.Chdir(t.TempDir())
	found := make(chan string, 1)
	go func() { found <- repositoryRoot("stacks/shop") }()
	select {
	case root := <-found:
		if root != "" {
			t.Errorf("found a repository at %s", root)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("the search does not end")
	}
}

func TestExecutableBitComesFromTheIndexOnWindows(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "start.sh"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"init", "-q"}, {"add", "--chmod=+x", "start.sh"}} {
		if out, err := exec.Command("git", append([]string{"-C", root}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	for goos, want := range map[string]bool{"linux": false, "windows": true} {
		archive, err := pack(root, root, goos, Uncommitted, nil)
		if err != nil {
			t.Fatal(err)
		}
		reader := tar.NewReader(archive)
		header, err := reader.Next()
		for err == nil && header.Name != "start.sh" {
			header, err = reader.Next()
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := header.Mode&0o100 != 0; got != want {
			t.Errorf("%s: executable = %t, want %t", goos, got, want)
		}
	}
}
