package compose_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose"
)

func TestAnonymousVolumeKeepsTheNameThatItHasInTheCluster(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte("services: {db: {image: db, volumes: [/data, /logs]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := compose.Load(t.Context(), compose.Limits{}, compose.FromDir(dir), compose.Project{Name: "shop", Volumes: []string{"db-data"}})
	if err != nil {
		t.Fatal(err)
	}
	if mounts := loaded.Stack.Services[0].Task.Mounts; mounts[0].Source != "db-data" || !mounts[1].Anonymous() {
		t.Errorf("got %+v, want only /data named", mounts)
	}
}
