package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestWhatIsMountedInAFolderIsEmptiedAndStays(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	for claim, mounted := range map[string]string{"the folder itself": "", "a disk for volumes": "volumes"} {
		data := filepath.Join(t.TempDir(), "data")
		at := filepath.Join(data, mounted)
		must(t, os.MkdirAll(at, 0o700))
		if err := unix.Mount("tmpfs", at, "tmpfs", 0, "size=64k"); err != nil {
			t.Fatal("nothing can be mounted here: ", err)
		}
		t.Cleanup(func() { _ = unix.Unmount(at, 0) })
		must(t, os.MkdirAll(filepath.Join(at, "shop", "db"), 0o700))
		must(t, os.MkdirAll(filepath.Join(data, "raft"), 0o700))

		if err := removeAll(data); err != nil {
			t.Errorf("%s: %v", claim, err)
		}
		if left, err := os.ReadDir(at); err != nil || len(left) > 0 {
			t.Errorf("%s: %v is left, %v", claim, left, err)
		}
		if _, err := os.Stat(filepath.Join(data, "raft")); err == nil {
			t.Errorf("%s: the log is left", claim)
		}
	}
}

func TestAManagerWhoseLogHasADiskOfItsOwnLeavesNothingThere(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	d, _, _ := beginner(t)
	disks := []string{d.config.raftDir(), d.config.blobsDir()}
	for _, disk := range disks {
		must(t, os.MkdirAll(disk, 0o700))
		if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=64k"); err != nil {
			t.Fatal("nothing can be mounted here: ", err)
		}
		t.Cleanup(func() { _ = unix.Unmount(disk, 0) })
		must(t, os.WriteFile(filepath.Join(disk, "kept"), []byte("state"), 0o600))
	}

	must(t, d.config.forget())
	for _, disk := range disks {
		if left, err := os.ReadDir(disk); err != nil || len(left) > 0 {
			t.Errorf("%v is left in %s, %v", left, disk, err)
		}
	}
	must(t, os.Mkdir(filepath.Join(d.config.raftDir(), "lost+found"), 0o700))
	if now := again(t, d); now.self != nil {
		t.Errorf("after its next start the machine is %+v", now.self.Peer())
	}
}
