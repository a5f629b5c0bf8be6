package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDataThatGitLeavesOutIsNoContent(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"shop/compose.yaml":    "services:\n  db: {image: x, volumes: ['./data:/data', './mixed:/mixed']}\n",
		"shop/data/.gitignore": "*\n!.gitignore\n", "shop/data/base/1": "rows", "shop/data/PG_VERSION": "15",
		"shop/mixed/a.conf": "a", "shop/mixed/left.log": "x",
	} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ignored := func(name string, _ bool) bool {
		return strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "shop/data/") && !strings.HasSuffix(name, ".gitignore")
	}
	loaded, err := Load(t.Context(), Limits{}, FromWorkTree(root, ignored), Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	task := loaded.Stack.Services[0].Task
	if len(task.Mounts) != 1 || task.Mounts[0].Source != "data" {
		t.Errorf("its mounts are %+v, want volume data alone", task.Mounts)
	}
	if len(task.Files) != 1 || task.Files[0].Name != "shop/mixed" {
		t.Errorf("its files are %+v, want the folder with content", task.Files)
	}
}
