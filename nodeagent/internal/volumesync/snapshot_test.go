package volumesync

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestSnapshotHasTheFilesOfItsPause(t *testing.T) {
	n := newNode(t, t.TempDir())
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(n.path(data), name), []byte(text), 0o600)) }
	must(t, os.MkdirAll(n.path(data), 0o755))
	write("db", "copied before the pause")
	write("journal", "deleted before the pause")
	var want string
	dir, err := Snapshot(t.Context(), t.TempDir(), n, data, func(ctx context.Context, capture func(context.Context) error) (time.Duration, error) {
		write("db", "at the pause")
		must(t, os.Remove(filepath.Join(n.path(data), "journal")))
		want = describe(t, n.path(data))
		defer write("db", "after the pause")
		return 0, capture(ctx)
	})
	must(t, err)
	expectSame(t, describe(t, dir), want)
}
