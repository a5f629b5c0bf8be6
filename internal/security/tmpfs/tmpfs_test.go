package tmpfs

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

const size = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMountPoint returns a path that does not exist yet, inside an empty directory.
func newMountPoint(t *testing.T) string {
	privileges.Require(t, privileges.Namespaces)
	dir := filepath.Join(t.TempDir(), "keys")
	t.Cleanup(func() { must(t, Unmount(dir)) })
	return dir
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
}

// checkFiles compares the files in dir and its staging directory with want.
func checkFiles(t *testing.T, dir, want string) {
	t.Helper()
	files, err := filepath.Glob(dir + "*/*")
	must(t, err)
	var got []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		got = append(got, strings.TrimPrefix(file, filepath.Dir(dir)+"/")+"="+string(text))
	}
	if got := strings.Join(got, " "); got != want {
		t.Errorf("got files %q, want %q", got, want)
	}
}

// mounts returns the entries for dir in /proc/self/mounts.
func mounts(t *testing.T, dir string) (lines []string) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/mounts")
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.Fields(line)[1] == dir {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestMountDisablesSwap(t *testing.T) {
	dir := newMountPoint(t)
	var system unix.Utsname
	must(t, unix.Uname(&system))
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	must(t, err)
	if major < 6 || major == 6 && minor < 4 {
		t.Skip("noswap requires Linux 6.4")
	}
	must(t, Mount(dir, size))
	if got := mounts(t, dir); len(got) != 1 || !strings.Contains(got[0], " tmpfs ") || !strings.Contains(got[0], "noswap") {
		t.Errorf("got mounts %q, want one tmpfs with noswap", got)
	}
}

func TestExistingFilesMigrateToTmpfs(t *testing.T) {
	dir := newMountPoint(t)
	write(t, dir, "a", "key")
	onDisk, err := os.Open(filepath.Join(dir, "a"))
	must(t, err)
	defer onDisk.Close()

	for range 2 { // simulates a daemon restart
		must(t, Ensure(dir, size))
		checkFiles(t, dir, "keys/a=key")
		if got := mounts(t, dir); len(got) != 1 {
			t.Errorf("got mounts %q, want exactly one", got)
		}
	}
	if left, err := io.ReadAll(onDisk); err != nil || string(left) != "\x00\x00\x00" {
		t.Errorf("on-disk file: got %q, %v, want zeros", left, err)
	}
	must(t, Unmount(dir))
	checkFiles(t, dir, "")
}

func TestInterruptedMigrationResumes(t *testing.T) {
	t.Run("crash before mount", func(t *testing.T) {
		dir := newMountPoint(t)
		write(t, dir+stagingSuffix, "a", "one")
		write(t, dir, "b", "two")
		must(t, Ensure(dir, size))
		checkFiles(t, dir, "keys/a=one keys/b=two")
	})
	t.Run("crash after mount", func(t *testing.T) {
		dir := newMountPoint(t)
		must(t, Mount(dir, size))
		write(t, dir, "a", "one")
		write(t, dir+stagingSuffix, "a", "\x00\x00\x00")
		write(t, dir, "b"+stagingSuffix, "t")
		write(t, dir+stagingSuffix, "b", "two")
		must(t, Ensure(dir, size))
		checkFiles(t, dir, "keys/a=one keys/b=two")
	})
}

func TestRemoveLeavesNothing(t *testing.T) {
	dir := newMountPoint(t)
	must(t, Remove(dir)) // dir does not exist yet
	must(t, Ensure(dir, size))
	write(t, dir, "a", "one")
	write(t, dir+stagingSuffix, "b", "two")
	must(t, Remove(dir))
	if left, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(left) > 0 {
		t.Errorf("got %v, %v after Remove, want no entries", left, err)
	}
}
