package runtime

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// seedFixture has a disk of 100 GiB, of which half is free.
type seedFixture struct {
	stagedFixture
	seed, preview string // directories of shop/data's seed-1, and of the staged copy of pr-1/data's restore 2
}

func newSeedFixture(t *testing.T) seedFixture {
	f := seedFixture{stagedFixture: newStagedFixture(t)}
	f.log, f.simulatedDisk = slog.New(slog.DiscardHandler), &unix.Statfs_t{Bsize: 1, Blocks: 100 << 30}
	f.setFree(50 << 30)
	f.seed = filepath.Join(filepath.Dir(f.aside), "seed-1")
	f.preview = filepath.Join(f.config.Dir, "volumes", string(swarm.Restore{Volume: "pr-1/data", ID: "2"}.StagedVolume()))
	return f
}

func (f seedFixture) setFree(bytes int64) {
	f.simulatedDisk.Bfree, f.simulatedDisk.Bavail = uint64(bytes), uint64(bytes)
}

func (f seedFixture) keep() error { return f.KeepSeed(f.t.Context(), "shop/data", "1", "seed-1") }

func (f seedFixture) copySeed(ctx context.Context) error {
	return f.CopySeed(ctx, "pr-1/data", "2", "shop/data", "seed-1")
}

func (f seedFixture) wantAside(want ...string) []swarm.AsideCopy {
	f.t.Helper()
	copies, err := f.AsideCopies()
	var got []string
	for _, c := range copies {
		got = append(got, string(c.Volume)+" "+string(c.Reason))
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		f.t.Fatalf("set aside: %q (%v), want %q", got, err, want)
	}
	return copies
}

func TestASeedHasASizeAndNothingOfItsSourcesIdentity(t *testing.T) {
	f := newSeedFixture(t)
	f.must(sealStaged(f.staged, "shop/data", f.stamp))
	f.must(writeOrigins(filepath.Join(f.staged, dataDir), map[string]origin{"": {Service: "shop/db"}}))
	f.must(os.MkdirAll(filepath.Join(f.seed, "deleted"), 0o700)) // an interrupted deletion
	f.wantAside()
	for range 2 {
		f.must(f.keep())
		seed := f.wantAside("shop/data seed")[0]
		if entries, _ := os.ReadDir(f.seed); seed.Size == 0 || seed.Stamp.UID != "" || len(entries) != 1 {
			t.Errorf("got %+v with %v, want a size and only the data", seed, entries)
		}
	}
	f.want("old", "")
	if f.SwitchToAside(t.Context(), "shop/data", "3", "seed-1", f.stamp) == nil {
		t.Error("a seed replaced the data of its volume")
	}
}

func TestASeedNeverPassesForOtherData(t *testing.T) {
	f := newSeedFixture(t)
	if f.KeepSeed(t.Context(), "shop/data", "1", "20270104") == nil {
		t.Error("a seed got the name of a restore")
	}
	f.must(os.Remove(filepath.Join(f.staged, dataDir, "rows")))
	f.must(f.keep())
	f.wantAside("shop/data seed") // rather than an empty volume
}

func TestACopyOfASeedIsExactAndIndependent(t *testing.T) {
	f := newSeedFixture(t)
	data := filepath.Join(f.staged, dataDir)
	f.must(os.Link(filepath.Join(data, "rows"), filepath.Join(data, "link")))
	f.must(os.Symlink("/etc", filepath.Join(data, "symlink")))
	f.must(os.WriteFile(filepath.Join(data, "sparse"), []byte("head"), 0o640))
	f.must(os.Truncate(filepath.Join(data, "sparse"), 8<<20))
	f.must(f.keep())
	for range 2 {
		f.must(f.copySeed(t.Context()))
	}
	f.must(f.SwitchToStaged(t.Context(), "pr-1/data", "2", f.stamp))

	volume := filepath.Join(f.config.Dir, "volumes/pr-1/data", dataDir)
	want, err := archive.Pack(t.Context(), filepath.Join(f.seed, dataDir), io.Discard, nil)
	f.must(err)
	got, err := archive.Pack(t.Context(), volume, io.Discard, nil)
	f.must(err)
	if size, _ := archive.Size(t.Context(), volume); got.Digest != want.Digest || size > 1<<20 {
		t.Errorf("the copy has digest %s and takes %d bytes, want %s and its hole", got.Digest, size, want.Digest)
	}
	f.must(os.WriteFile(filepath.Join(volume, "rows"), []byte("reviewed"), 0o600))
	if rows, _ := os.ReadFile(filepath.Join(f.seed, dataDir, "rows")); string(rows) != "new" {
		t.Errorf("the seed holds %q after a write to its copy", rows)
	}
}

func TestWithoutASeedTheVolumeStartsEmpty(t *testing.T) {
	f := newSeedFixture(t)
	f.must(f.CopySeed(t.Context(), "shop/data", "1", "", ""))
	f.must(f.SwitchToStaged(t.Context(), "shop/data", "1", f.stamp))
	f.want("", "old")
	if empty, err := (place{volume: filepath.Join(f.volume, dataDir)}).isEmpty(); err != nil || !empty {
		t.Errorf("empty = %v (%v), so the image's files would not be copied", empty, err)
	}
}

func TestACopyNeverDeletesTheDataOfAnInterruptedSwitch(t *testing.T) {
	f := newSeedFixture(t)
	f.must(sealStaged(f.staged, "shop/data", f.stamp))
	if f.CopySeed(t.Context(), "shop/data", "1", "", "") == nil || !pathExists(filepath.Join(f.staged, dataDir, "rows")) {
		t.Error("the copy replaced a directory that has a stamp")
	}
}

func TestACopyThatFailsLeavesNothing(t *testing.T) {
	f := newSeedFixture(t)
	f.must(f.keep())
	size := f.wantAside("shop/data seed")[0].Size
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.copySeed(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a canceled copy", err)
	}
	f.setFree(15<<30 + size/2)
	if err := f.copySeed(t.Context()); err == nil || !strings.Contains(err.Error(), "has 15.0GiB free, of which it keeps 15.0GiB") {
		t.Errorf("got %v, want a refusal with sizes", err)
	}
	if left, _ := os.ReadDir(f.incoming()); len(left) > 0 || pathExists(f.preview) {
		t.Errorf("a staged copy or %v is left", left)
	}
	f.setFree(15<<30 + size)
	f.must(f.copySeed(t.Context()))
}

func TestASeedExpiresAfterItsLastUse(t *testing.T) {
	f := newSeedFixture(t)
	long, recently := time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	f.must(os.Chtimes(f.staged, long, long))
	for _, use := range []func() error{
		f.keep,
		func() error { return f.copySeed(t.Context()) },
		func() error { _, err := f.PackAside(t.Context(), "shop/data", "seed-1", io.Discard); return err },
	} {
		f.must(use())
		f.must(f.ForgetRetired(recently))
		f.wantAside("shop/data seed")
		f.must(os.Chtimes(f.seed, long, long))
	}
	f.must(f.ForgetRetired(recently))
	f.wantAside()
	if f.copySeed(t.Context()) == nil {
		t.Error("an expired seed was copied")
	}
}

func TestASeedIsNotDeletedWhileItIsCopied(t *testing.T) {
	f := newSeedFixture(t)
	for i := range 1100 { // more than copytree reads at once
		f.must(os.WriteFile(filepath.Join(f.staged, dataDir, strconv.Itoa(i)), nil, 0o600))
	}
	f.must(f.keep())
	copied := make(chan error, 1)
	go func() { copied <- f.copySeed(t.Context()) }()
	for len(copied) == 0 && f.copying.Load() == 0 {
		time.Sleep(time.Microsecond)
	}
	f.must(f.ForgetAside("shop/data", "seed-1"))
	f.must(<-copied)
	if entries, _ := os.ReadDir(filepath.Join(f.preview, dataDir)); len(entries) != 1101 {
		t.Errorf("the copy has %d files, want 1101", len(entries))
	}
	f.wantAside()
}

func TestDiskPressureDeletesOnlySeeds(t *testing.T) {
	f := newSeedFixture(t)
	f.must(f.RetireVolume(t.Context(), "shop/data"))
	f.must(f.keep())
	_, err := f.FreeSeeds(30 << 30)
	f.must(err)
	f.wantAside("shop/data deleted", "shop/data seed")
	_, err = f.FreeSeeds(40 << 30)
	f.must(err)
	f.wantAside("shop/data deleted")
}
