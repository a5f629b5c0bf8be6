package datasize_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/datasize"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLargeVolumeDelaysNoCallerAndIsRarelyMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var walks atomic.Int64
		cache := datasize.New(func(_ context.Context, dir string) (int64, error) {
			if dir == "small" {
				return 1, nil
			}
			time.Sleep(time.Minute)
			return 1000 * walks.Add(1), nil
		}, func(run func(context.Context)) { go run(t.Context()) })
		items := []datasize.Item{
			{DataSize: swarm.DataSize{Volume: "shop/large"}, Dirs: []string{"large"}},
			{DataSize: swarm.DataSize{Volume: "shop/small"}, Dirs: []string{"small"}},
		}
		expect := func(when string, total int64) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began, sum := time.Now(), int64(0)
			for _, item := range cache.Sizes(ctx, items) {
				sum += item.Size
			}
			if sum != total || time.Since(began) > time.Second {
				t.Errorf("%s: got %d bytes after %s, want %d within a second", when, sum, time.Since(began), total)
			}
		}
		expect("at first", 1)
		time.Sleep(10 * time.Minute)
		expect("after the walk", 1001)
		time.Sleep(time.Hour)
		expect("while the result is renewed", 1001)
		time.Sleep(2 * time.Minute)
		expect("after the second walk", 2001)
	})
}

func TestHardLinksCountOnce(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a"), []byte("row"), 0o600); err != nil {
		t.Fatal(err)
	}
	before, _ := datasize.Measure(t.Context(), dir)
	if err := os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "b")); err != nil {
		t.Fatal(err)
	}
	if after, err := datasize.Measure(t.Context(), dir); err != nil || after != before {
		t.Errorf("with a second link, the size is %d (%v), want %d", after, err, before)
	}
}
