package runtime

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/archive"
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

func TestDeletedDataIsDatedByItsLastChange(t *testing.T) {
	f := newStagedFixture(t)
	f.fill("shop/old", "rows")
	written := time.Now()
	f.must(f.RetireVolume(t.Context(), "shop/old"))
	f.must(f.MeasureAside(t.Context()))
	copies, err := f.AsideCopies()
	if err != nil || len(copies) != 1 || copies[0].Size == 0 || copies[0].Taken.IsZero() || copies[0].Taken.After(written) {
		t.Errorf("set aside: %+v (%v), want a size and a time before %s", copies, err, written)
	}
}

func TestAnUploadedArchiveMustHoldAVolume(t *testing.T) {
	f := newStagedFixture(t)
	for name, create := range map[string]func(dir string) error{
		"volume": func(dir string) error {
			return errors.Join(os.Mkdir(filepath.Join(dir, dataDir), 0o700), os.MkdirAll(filepath.Join(dir, "journals", "app.db"), 0o700))
		},
		"innerlink": func(dir string) error {
			journals := filepath.Join(dir, "journals")
			return errors.Join(os.Mkdir(filepath.Join(dir, dataDir), 0o700), os.Mkdir(journals, 0o700), os.Symlink(t.TempDir(), filepath.Join(journals, "app.db")))
		},
		"other": func(dir string) error { return os.WriteFile(filepath.Join(dir, "photo"), nil, 0o600) },
		"link":  func(dir string) error { return os.Symlink(t.TempDir(), filepath.Join(dir, dataDir)) },
	} {
		var packed bytes.Buffer
		dir := t.TempDir()
		f.must(create(dir))
		_, err := archive.Pack(t.Context(), dir, &packed, nil)
		f.must(err)
		err = f.UnpackVolume(t.Context(), swarm.NewVolumeID("upload", name), &packed, func() swarm.Digest { return swarm.UploadedFiles }, nil)
		if (err == nil) != (name == "volume") {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
