package backups_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/backups"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestWriteLeavesReserveFree(t *testing.T) {
	dir := t.TempDir()
	privileges.Require(t, privileges.Namespaces)
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=10m"); err != nil {
		t.Fatalf("cannot mount a small file system: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	files := backups.Files{Dir: filepath.Join(dir, "backups")}
	if available, err := files.Available(); err != nil || available != 9<<20 {
		t.Errorf("Available = %d, %v; want nine tenths of the disk", available, err)
	}
	if err := write(files, strings.Repeat("x", 9<<20+1)); err == nil || !strings.Contains(err.Error(), "not enough disk space") {
		t.Errorf("writing into the reserve returned %v", err)
	}
	if err := write(files, strings.Repeat("x", 8<<20)); err != nil {
		t.Error(err)
	}
}

func TestOnlyAbandonedPartialFilesAreRemoved(t *testing.T) {
	files := backups.Files{Dir: t.TempDir()}
	slow, input := io.Pipe()
	written := make(chan error)
	go func() {
		_, err := files.Write(volume, "slow", slow, func() swarm.Digest { return codec.DigestBytes([]byte("rows")) })
		written <- err
	}()
	_, err := io.WriteString(input, "rows")
	_, err2 := input.Write(nil) // returns once the rows are in the file
	dir, old := filepath.Join(files.Dir, string(volume)), time.Now().Add(-time.Hour)
	err = errors.Join(err, err2, os.WriteFile(dir+"/crashed.part", nil, 0o600),
		os.Chtimes(dir+"/crashed.part", old, old), os.Chtimes(dir+"/slow.part", old, old), write(files, "rows"), input.Close(), <-written)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir + "/crashed.part"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the abandoned file is still there: %v", err)
	}
}
