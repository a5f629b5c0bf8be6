package runtime

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func (f stagedFixture) fill(id swarm.VolumeID, text string) {
	path, err := f.CreateVolume(id)
	f.must(err)
	f.must(os.WriteFile(filepath.Join(path, "rows"), []byte(text), 0o600))
}

func TestUndoExchangesAVolumeWithItsDeletedData(t *testing.T) {
	f := newStagedFixture(t)
	f.must(os.RemoveAll(f.staged))
	f.must(f.RetireVolume(t.Context(), "shop/data"))
	_, err := f.CreateVolume("shop/data")
	f.must(err)
	f.must(f.RetireVolume(t.Context(), "shop/data"))
	f.fill("shop/data", "since")

	report, err := f.ReportVolumes()
	if err != nil || len(report.Aside) != 1 || report.Aside[0].Reason != swarm.AsideDeleted {
		t.Fatalf("reported %+v (%v), want only the deleted copy that has data", report.Aside, err)
	}
	f.must(f.DiscardStaged(t.Context(), "shop/data", "1", f.stamp)) // as after a failed attempt
	for range 2 {
		f.must(f.SwitchToAside(t.Context(), "shop/data", "1", report.Aside[0].ID, f.stamp))
	}
	f.want("old", "since")
	if copies, _ := f.asideData(); len(copies) != 1 || copies[0].Reason != swarm.AsideReplaced || !f.hasStamp("shop/data", f.stamp) {
		t.Errorf("set aside: %+v; want the replaced data, and the new stamp on the volume", copies)
	}
}

func TestAnEmptyVolumeCanBeBroughtBack(t *testing.T) {
	f := newStagedFixture(t)
	_, err := f.CreateVolume("shop/empty")
	f.must(err)
	f.must(f.RetireVolume(t.Context(), "shop/empty"))
	copies, err := f.AsideCopies()
	if err != nil || len(copies) != 1 || copies[0].Reason != swarm.AsideEmpty {
		t.Fatalf("set aside: %+v (%v), want the empty volume", copies, err)
	}
	f.must(f.SwitchToAside(t.Context(), "shop/empty", "1", copies[0].ID, f.stamp))
	if !f.hasStamp("shop/empty", f.stamp) {
		t.Error("the volume is not back")
	}
}

func TestAShortDiskLosesTheOldestDeletedDataFirst(t *testing.T) {
	f := newStagedFixture(t)
	f.must(os.Rename(f.volume, f.aside)) // an interrupted switch
	for _, id := range []swarm.VolumeID{"shop/needed", "shop/z", "shop/a"} {
		f.fill(id, "rows")
		f.must(f.RetireVolume(t.Context(), id))
	}
	deleted, err := f.freeAside(
		func(c swarm.AsideCopy) bool { return c.Volume == "shop/needed" },
		func() bool { copies, _ := f.AsideCopies(); return len(copies) > 3 },
	)
	if err != nil || len(deleted) != 1 || deleted[0].Volume != "shop/z" {
		t.Errorf("deleted %+v (%v), want shop/z", deleted, err)
	}
}
