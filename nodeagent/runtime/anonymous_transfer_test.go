package runtime

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLineageCountsOnlyDataAndIsKeptForADayAfterItMoved(t *testing.T) {
	const id = swarm.TaskID("shop/db.1.a")
	var containers []Observed
	v := &volumeStore{paths: paths{Config{Dir: t.TempDir()}}, list: func(context.Context) ([]Observed, error) { return containers, nil }}
	home := v.lineageDir(id)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.MkdirAll(filepath.Join(home, "a.0", dataDir, "empty"), 0o700))
	check(os.MkdirAll(filepath.Join(home, "a.1", dataDir), 0o700))
	check(os.WriteFile(filepath.Join(home, "a.1", dataDir, "scratch"), []byte("x"), 0o600))
	check(lineage{ID: id, Volumes: []anonymousVolume{{Target: "/rows", Dir: "a.0"}, {Target: "/tmp", Dir: "a.1"}}}.write(home, atomicfile.Options{}))
	if size, err := v.MeasureLineage(t.Context(), id); size != 0 || err != nil {
		t.Errorf("with only a directory and a temporary file, the size is %d (%v), want 0", size, err)
	}
	check(os.WriteFile(filepath.Join(home, "a.0", dataDir, "marker"), nil, 0o600))
	if size, err := v.MeasureLineage(t.Context(), id); size == 0 || err != nil {
		t.Errorf("with an empty file, the size is %d (%v), want more than 0", size, err)
	}

	containers = []Observed{{ID: id, State: StateRunning, Started: time.Now()}}
	if err := v.RetireLineage(t.Context(), id); !errors.Is(err, ErrVolumeUsed) {
		t.Errorf("retiring volumes that are in use: got %v, want ErrVolumeUsed", err)
	}
	containers = nil
	check(v.RetireLineage(t.Context(), id))
	for _, age := range []time.Duration{swarm.MovedKept - time.Hour, swarm.MovedKept + time.Hour} {
		_, err := v.expireLineage(home, time.Now().Add(age))
		if check(err); pathExists(home) != (age < swarm.MovedKept) {
			t.Errorf("after %s, the files exist: %t", age, pathExists(home))
		}
	}
}
