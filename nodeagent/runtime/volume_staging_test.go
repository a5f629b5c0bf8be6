package runtime

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// stagedFixture is a node whose volume shop/data holds "old" and whose staged copy holds "new".
type stagedFixture struct {
	*volumeStore
	switchPaths
	t     *testing.T
	stamp swarm.VolumeStamp
}

func newStagedFixture(t *testing.T) stagedFixture {
	f := stagedFixture{t: t, stamp: swarm.VolumeStamp{UID: "u", Generation: 2, Since: time.Now()}, volumeStore: &volumeStore{
		paths: paths{config: Config{Dir: t.TempDir()}},
		list:  func(context.Context) ([]Observed, error) { return nil, nil },
	}}
	root := filepath.Join(f.config.Dir, "volumes")
	staged := swarm.Restore{Volume: "shop/data", ID: "1"}.StagedVolume()
	f.switchPaths = switchPaths{filepath.Join(root, "shop/data"), filepath.Join(root, string(staged)), filepath.Join(root, asideDir, "shop/data/1")}
	f.must(os.MkdirAll(filepath.Dir(f.aside), 0o700))
	for dir, text := range map[string]string{f.volume: "old", f.staged: "new"} {
		f.must(os.MkdirAll(filepath.Join(dir, dataDir), 0o700))
		f.must(os.WriteFile(filepath.Join(dir, dataDir, "rows"), []byte(text), 0o600))
	}
	return f
}

func (f stagedFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// want checks the contents of the volume and of its saved copy, and that the staged copy is gone.
func (f stagedFixture) want(volume, aside string) {
	f.t.Helper()
	for dir, want := range map[string]string{f.volume: volume, f.aside: aside, f.staged: ""} {
		if got, _ := os.ReadFile(filepath.Join(dir, dataDir, "rows")); string(got) != want {
			f.t.Errorf("%s holds %q, want %q", dir, got, want)
		}
	}
}

// Each operation runs twice, because a new leader repeats it.
func TestSwitchKeepsPreviousDataWhereverItWasInterrupted(t *testing.T) {
	for name, tt := range map[string]struct {
		crash    func(stagedFixture)
		switched bool
	}{
		"before the switch":   {func(stagedFixture) {}, false},
		"between two renames": {func(f stagedFixture) { f.must(os.Rename(f.volume, f.aside)) }, false},
		"after the exchange": {func(f stagedFixture) {
			f.must(f.SwitchToStaged(f.t.Context(), "shop/data", "1", f.stamp))
			f.must(os.Rename(f.aside, f.staged))
		}, true},
	} {
		t.Run(name+", then continued", func(t *testing.T) {
			f := newStagedFixture(t)
			tt.crash(f)
			for range 2 {
				f.must(f.SwitchToStaged(t.Context(), "shop/data", "1", f.stamp))
				f.want("new", "old")
			}
			if report, _ := f.ReportVolumes(); len(report.Copies) != 1 || report.Copies[0].Stamp.Generation != 2 {
				t.Errorf("report = %+v, want only the volume, with the new stamp", report)
			}
		})
		t.Run(name+", then given up", func(t *testing.T) {
			f := newStagedFixture(t)
			tt.crash(f)
			for range 2 {
				if f.must(f.DiscardStaged(t.Context(), "shop/data", "1", f.stamp)); tt.switched {
					f.want("new", "old")
				} else {
					f.want("old", "")
				}
			}
		})
	}
}

func TestSwitchWithoutStampIsIdempotent(t *testing.T) {
	f := newStagedFixture(t)
	for range 2 {
		f.must(f.SwitchToStaged(t.Context(), "shop/data", "1", swarm.VolumeStamp{}))
		f.want("new", "old")
	}
}

func TestSwitchFailsWithoutStagedCopy(t *testing.T) {
	f := newStagedFixture(t)
	f.must(os.RemoveAll(f.staged))
	if err := f.SwitchToStaged(t.Context(), "shop/data", "1", f.stamp); err == nil {
		t.Error("the switch succeeded")
	}
	f.want("old", "")
}

func TestRestoreOfOneDirectoryKeepsTheOthers(t *testing.T) {
	f := newStagedFixture(t)
	for dir, names := range map[string][]string{f.volume: {"data-1", "data-2"}, f.staged: {"data-1", "data-2", "data-3"}} {
		for _, name := range names {
			f.must(os.Mkdir(filepath.Join(dir, dataDir, name), 0o700))
			f.must(os.Link(filepath.Join(dir, dataDir, "rows"), filepath.Join(dir, dataDir, name, "rows")))
		}
	}
	if f.CompleteStaged(t.Context(), "shop/data", "1", []string{"data-4"}) == nil {
		t.Error("a backup without the directory was accepted")
	}
	f.must(f.CompleteStaged(t.Context(), "shop/data", "1", []string{"data-2"}))
	f.must(f.SwitchToStaged(t.Context(), "shop/data", "1", f.stamp))
	for name, want := range map[string]string{"data-1": "old", "data-2": "new", "data-3": ""} {
		if got, _ := os.ReadFile(filepath.Join(f.volume, dataDir, name, "rows")); string(got) != want {
			t.Errorf("%s holds %q, want %q", name, got, want)
		}
	}
	f.want("old", "old")
}

func TestSlotsStayWithFilesThatAreSetAside(t *testing.T) {
	f := newStagedFixture(t)
	disk, _, err := f.StampVolume(swarm.AssignedVolume{ID: "shop/data", Stamp: swarm.VolumeStamp{UID: "u"}, State: swarm.StampNew, Slots: "2"})
	f.must(err)
	f.must(f.SwitchToStaged(t.Context(), "shop/data", "1", f.stamp))
	aside, err := f.AsideCopies()
	if disk.Slots != "2" || err != nil || len(aside) != 1 || aside[0].Slots != "2" {
		t.Errorf("reported %+v, set aside %+v, %v", disk, aside, err)
	}
}
