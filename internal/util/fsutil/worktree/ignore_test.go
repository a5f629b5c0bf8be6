package worktree

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestAWorkTreeHasWhatGitLeavesOut(t *testing.T) {
	root := t.TempDir()
	git := func(args ...string) {
		t.Helper()
		if out, err := exec.Command("git", append([]string{"-C", root}, args...)...).CombinedOutput(); err != nil {
			t.Skipf("git %v: %v: %s", args, err, out)
		}
	}
	for name, text := range map[string]string{
		".gitignore": "/data/\r\n*.log\n", "data/db/rows": "x", "shop/app.log": "x", "shop/kept.log": "x",
		"shop/cache/.gitignore": "*\n!.gitignore\n", "shop/cache/blob": "x", "shop/compose.yaml": "x",
	} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if Ignored(root)("shop/app.log", false) {
		t.Error("a folder without git leaves something out")
	}
	git("init", "-q")
	git("add", "-A")
	git("add", "-f", "shop/kept.log")

	ignored := Ignored(root)
	for name, want := range map[string]bool{
		"data": true, "data/db": true, "data/db/rows": true, "shop": false, "shop/app.log": true, "shop/kept.log": false,
		"shop/cache": false, "shop/cache/blob": true, "shop/cache/.gitignore": false, "shop/compose.yaml": false,
	} {
		info, err := os.Stat(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := ignored(name, info.IsDir()); got != want {
			t.Errorf("git leaves %s out: %t, want %t", name, got, want)
		}
	}
}
