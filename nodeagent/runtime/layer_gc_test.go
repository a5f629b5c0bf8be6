package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/snapshots"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestLayerRemovedDuringGCIsFreed(t *testing.T) {
	r := shared.open(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	layerOf := func(id swarm.TaskID) (dir string) {
		root := snapshots.WithLabels(map[string]string{"containerd.io/gc.root": "test"})
		mounts, err := r.client.SnapshotService(snapshotter).Prepare(r.namespaced(t.Context()), containerID(id), "", root)
		must(err)
		return mounts[0].Source
	}
	large, small := layerOf("gc/large.1.a"), layerOf("gc/small.1.a")
	file := filepath.Join(large, "file")
	must(os.WriteFile(file, nil, 0o600))
	for i := range 30_000 { // keeps the collection busy; unlike directories, links need no disk blocks
		must(os.Link(file, filepath.Join(large, strconv.Itoa(i))))
	}
	full, err := os.Stat(large)
	must(err)

	must(r.Remove(t.Context(), "gc/large.1.a"))
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if now, err := os.Stat(large); err != nil || !now.ModTime().Equal(full.ModTime()) {
			break // the collection has started
		}
	}
	must(r.Remove(t.Context(), "gc/small.1.a"))

	must(eventually(func() error {
		if _, err := os.Stat(small); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s is still on disk", small)
		}
		return nil
	}))
}
