package runtime

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// missingMount returns the mount point of a file system in fstab(5) that should hold the source
// of a bind mount but is not mounted, or "". The boot does not wait for those with nofail, and a
// container would see no data and write to the disk below. A source with content is in use as it is.
func missingMount(source string) string {
	table, _ := os.ReadFile(fstab) // without it, no mount is expected
	source, err := resolveExisting(source)
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		// Compare first: the mount points of other entries may be shares that hang.
		dir := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if !strings.HasPrefix(source+"/", dir+"/") {
			continue
		}
		if mounted, err := mountinfo.Mounted(dir); !mounted && (err == nil || errors.Is(err, fs.ErrNotExist)) && missingOrEmpty(source) {
			return dir
		}
	}
	return ""
}

func missingOrEmpty(name string) bool {
	dir, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// fstab is a variable for tests.
var fstab = "/etc/fstab"
