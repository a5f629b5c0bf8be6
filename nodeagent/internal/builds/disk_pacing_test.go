package builds

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestMountedDiskHasAShortQueue(t *testing.T) {
	needRoot(t)
	image := filepath.Join(t.TempDir(), "disk")
	must(t, formatDisk(t.Context(), image, 64<<20))
	d, err := mountDisk(image)
	must(t, err)
	inFlight := readValue(deviceFile(d.device, "queue/nr_requests"), "") * readValue(deviceFile(d.device, "queue/max_sectors_kb"), "")
	if inFlight != 512 {
		t.Errorf("%d KiB can be in flight, want 512", inFlight)
	}
	must(t, errors.Join(d.unmount(), removeImage(image)))
	if _, err := os.Stat(image); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the image was not removed: %v", err)
	}
}

func TestRequestsGrowOnlyOnAFastDiskThatNobodyCommitsTo(t *testing.T) {
	var (
		r           requestSizer
		sectors, ms int64
	)
	for _, step := range []struct {
		name      string
		mib, ms   int64
		throttled bool
		want      int64
	}{
		{"the device's earlier users do not count", 1000, 1, false, 128},
		{"125 MiB/s", 16, 512, false, 128},
		{"too little to judge", 1, 1, false, 128},
		{"500 MiB/s", 63, 500, false, 512},
		{"slightly slower", 64, 600, false, 512},
		{"very fast", 64, 0, false, 1024},
		{"others commit", 64, 10, true, 128},
		{"they have stopped", 64, 10, false, 1024},
		{"the disk's burst is used up", 16, 600, false, 128},
	} {
		sectors, ms = sectors+step.mib<<20/sectorSize, ms+step.ms
		before := max(r.kb, minRequestKB)
		changed := r.update(fmt.Sprintln(0, 0, 0, 0, 0, 0, sectors, ms), step.throttled)
		if r.kb != step.want || changed != (before != step.want) {
			t.Fatalf("%s: %d KiB, changed = %t; want %d KiB", step.name, r.kb, changed, step.want)
		}
	}
}
