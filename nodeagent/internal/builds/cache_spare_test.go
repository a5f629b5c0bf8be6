package builds

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
)

const spareSize = 3 * copyStep

// buildProduction leaves a production cache that is filled with one value.
func buildProduction(t *testing.T, c caches, value byte) (path string) {
	t.Helper()
	path = c.path("shop", false)
	must(t, errors.Join(os.WriteFile(c.active(), bytes.Repeat([]byte{value}, spareSize), 0o600), c.checkIn(path, 1<<30)))
	version := time.Unix(int64(value), 0)
	must(t, os.Chtimes(path, version, version))
	return path
}

func noPause() error { return nil }

func TestPreviewStartsFromASpareOnlyWhileItIsCurrent(t *testing.T) {
	c := caches(t.TempDir())
	// Without room for a copy, a preview gets a spare or nothing.
	previewGets := func(production string, want byte) {
		t.Helper()
		found, err := c.checkOutCopy(t.Context(), production, spareSize, 0)
		must(t, err)
		got, _ := os.ReadFile(c.active())
		if found != (want != 0) || found && !bytes.Equal(got, bytes.Repeat([]byte{want}, spareSize)) {
			t.Fatalf("found = %t, want version %d", found, want)
		}
		must(t, os.RemoveAll(c.active()))
	}
	production := buildProduction(t, c, 1)
	must(t, c.makeSpare(t.Context(), production, 1<<30, 1<<30, noPause))
	previewGets(production, 1)
	previewGets(production, 0)

	must(t, c.makeSpare(t.Context(), production, 1<<30, 1<<30, noPause))
	buildProduction(t, c, 2)
	previewGets(production, 0)
	must(t, c.makeSpare(t.Context(), production, 1<<30, 1<<30, noPause))
	previewGets(production, 2)
}

func TestSpareNeverDisplacesACache(t *testing.T) {
	c := caches(t.TempDir())
	production := buildProduction(t, c, 1)
	must(t, c.makeSpare(t.Context(), production, spareSize*3/2, 1<<30, noPause))
	if hasSpare(production) {
		t.Fatal("the spare exceeds the limit")
	}
	must(t, c.makeSpare(t.Context(), production, 1<<30, 1<<30, noPause))
	preview := c.path("pr", true)
	must(t, errors.Join(os.WriteFile(c.active(), make([]byte, spareSize), 0o600), c.checkIn(preview, spareSize*5/2)))
	if _, err := os.Stat(preview); err != nil || hasSpare(production) {
		t.Errorf("want the spare evicted before the preview's cache (err = %v)", err)
	}
}

func TestSpareIsDiscardedIfProductionBuildsMeanwhile(t *testing.T) {
	c := caches(t.TempDir())
	production, paused := buildProduction(t, c, 1), false
	err := c.makeSpare(t.Context(), production, 1<<30, 1<<30, func() error {
		if !paused {
			paused = true
			buildProduction(t, c, 2)
		}
		return nil
	})
	if !paused {
		t.Skip("the file system copies with reflinks")
	}
	if files, _, _ := c.list(); !errors.Is(err, errSpareInterrupted) || len(files) != 1 {
		t.Errorf("got %v and %d files", err, len(files))
	}
}

func TestSpareIsMadeOnceNoBuildIsLeft(t *testing.T) {
	dir := t.TempDir()
	job := Job{BuildRequest: wire.BuildRequest{Seed: "shop"}}
	if !job.maySeed() || roomForCopy(dir, job.Settings.Defaulted()) < 1<<30 {
		t.Skip("the proxy has a password, or the disk has no room for a spare")
	}
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Dir: dir, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
		production := buildProduction(t, r.caches, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.MakeSpares(ctx)

		r.builds.Add(2)
		r.endBuild(&job)
		if time.Sleep(time.Minute); hasSpare(production) {
			t.Fatal("a spare was made during a build")
		}
		r.endBuild(&Job{})
		if time.Sleep(time.Minute); !hasSpare(production) {
			t.Fatal("no spare was made")
		}
	})
}
