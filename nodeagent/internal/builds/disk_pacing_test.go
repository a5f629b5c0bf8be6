package builds

import (
	"errors"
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
