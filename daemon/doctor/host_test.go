package doctor

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDataDirectoryMustBeAbleToHoldContainers(t *testing.T) {
	for _, tt := range []struct {
		host Host
		fs   unix.Statfs_t
		want string
	}{
		{Host{}, unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Flags: unix.ST_NODEV}, "ok"},
		{Host{}, unix.Statfs_t{Flags: unix.ST_NOEXEC}, "fail"},
		{Host{}, unix.Statfs_t{Flags: unix.ST_RDONLY}, "fail"},
		{Host{}, unix.Statfs_t{Type: unix.OVERLAYFS_SUPER_MAGIC}, "fail"},
		{Host{Containerd: "containerd.sock"}, unix.Statfs_t{Type: unix.OVERLAYFS_SUPER_MAGIC}, "ok"},
	} {
		if f := tt.host.judgeFileSystem(tt.fs); f.Result != tt.want {
			t.Errorf("%+v: got %+v", tt, f)
		}
	}
}

func TestHostIsNotReadyWithoutItsConfiguredRuntime(t *testing.T) {
	err := Host{DataDir: t.TempDir(), Runtime: "no-such-runtime"}.Ready(t.Context())
	if err == nil || !strings.Contains(err.Error(), "runtime: no-such-runtime does not work") {
		t.Errorf("got %v", err)
	}
}
