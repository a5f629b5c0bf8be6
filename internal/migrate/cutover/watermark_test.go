package cutover

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/migrate/migrationlock"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// TestMigrationNeverOverwritesNewerData covers a stack that was started manually in gitswarm after
// a reverse migration or an interrupted initial copy.
func TestMigrationNeverOverwritesNewerData(t *testing.T) {
	const lost = "data that is not in Docker"
	for name, c := range map[string]struct {
		marker string // suffix of the file whose mtime is the watermark; "-" for the record itself
		empty  bool
		ended  time.Duration // end of the last copy, relative to the write
		want   string
	}{
		"first migration":                             {want: lost},
		"empty volume":                                {empty: true},
		"no write since":                              {marker: ".copied", ended: time.Hour},
		"killed just after writing":                   {marker: ".copied", ended: -touchSlack / 2},
		"written since":                               {marker: ".copied", ended: -time.Hour, want: lost},
		"migrated by an older version":                {ended: time.Hour, marker: "-"},
		"migrated by an older version, written since": {ended: -time.Hour, marker: "-", want: lost},
	} {
		t.Run(name, func(t *testing.T) {
			mark := watermark{record: filepath.Join(t.TempDir(), "shop.json")}
			data := newVolume("data", t.TempDir(), t.TempDir())
			if !c.empty {
				writeFile(t, filepath.Join(data.gitswarmDir, "rows"), "1")
			}
			if c.marker != "" {
				ended, marker := time.Now().Add(c.ended), mark.record+strings.TrimPrefix(c.marker, "-")
				writeFile(t, marker, "{}")
				if err := os.Chtimes(marker, ended, ended); err != nil {
					t.Fatal(err)
				}
			}
			if err := mark.ensure(); err != nil {
				t.Fatal(err)
			}
			writeFile(t, mark.record, "{}") // as --back does when there is nothing to move back
			checkError(t, mark.checkOverwrite([]volume{data}), c.want)
		})
	}
}

// TestRejectedStackIsUnclaimed checks that another node can migrate a stack that gitswarm rejected,
// and that --back cleans up after the attempt.
func TestRejectedStackIsUnclaimed(t *testing.T) {
	g := newFakeMigration(t, phaseNone)
	if err := os.RemoveAll(g.volumes[0].gitswarmDir); err != nil {
		t.Fatal(err)
	}
	g.fail["apply"] = errors.New("secret key is missing")
	checkError(t, g.forward(t.Context()), "secret key is missing")
	if g.claimed {
		t.Error("stack is still claimed")
	}
	delete(g.fail, "apply")
	found, err := g.loadRecord()
	defer g.unlock()
	if g.hasRecord = found; err != nil {
		t.Fatal(err)
	}
	if err := g.reverse(t.Context()); err != nil || g.calls[len(g.calls)-1] != settled {
		t.Errorf("reverse: got calls %v, error %v", g.calls, err)
	}
}

// TestPartialCopyBlocksContainers interrupts the initial copy and checks that containers stay
// blocked until --back deletes the partial copy.
func TestPartialCopyBlocksContainers(t *testing.T) {
	g := newFakeMigration(t, phaseNone)
	blocked := func() bool {
		copying, err := migrationlock.Locked(g.dataDir, "shop")
		if err != nil {
			t.Fatal(err)
		}
		return copying
	}
	if err := errors.Join(g.savePhase(phaseNone), g.watermark.touch(), g.begin(t.Context())); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	checkError(t, g.postpone(t.Context(), g.copyFirst(ctx)), "with --back to delete the copy")
	if !blocked() {
		t.Error("containers are not blocked by a partial copy")
	}

	g.hasRecord = true
	if err := g.reverse(t.Context()); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(g.volumes[0].gitswarmDir); err != nil || len(entries) > 0 || blocked() {
		t.Errorf("after reverse: files = %v, blocked = %v, err = %v; want no files and not blocked", entries, blocked(), err)
	}
}

// TestWatermarkAdvancesWhileCopying checks the periodic updates, which a killed migration relies
// on.
func TestWatermarkAdvancesWhileCopying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mark := watermark{record: filepath.Join(t.TempDir(), "shop.json")}
		if err := mark.begin(); err != nil {
			t.Fatal(err)
		}
		stop := mark.startTouching(t.Context())
		defer stop()
		_ = sleep.For(t.Context(), time.Hour+touchInterval/2)
		if until, err := mark.until(); err != nil || until.Before(time.Now()) {
			t.Errorf("watermark after an hour = %s, want the current time (err: %v)", until, err)
		}

		stop() // simulate a node too busy to update the watermark
		_ = sleep.For(t.Context(), time.Hour)
		mark.end()
		if until, err := mark.until(); err != nil || until.Before(time.Now()) {
			t.Errorf("watermark after end = %s, want the current time (err: %v)", until, err)
		}
	})
}
