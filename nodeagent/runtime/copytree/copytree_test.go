package copytree

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestACopiedTreeIsAsItWas(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	long := time.Date(2020, 1, 2, 3, 4, 5, 6, time.UTC)
	must(os.Mkdir(from+"/dir", 0o750))
	must(os.WriteFile(from+"/dir/rows", []byte("data"), 0o640))
	must(os.Link(from+"/dir/rows", from+"/same"))
	must(os.Symlink("nowhere", from+"/link"))
	must(unix.Mkfifo(from+"/pipe", 0o600))
	must(os.WriteFile(from+"/holes", nil, 0o600))
	must(os.Truncate(from+"/holes", 64<<20))
	tail, err := os.OpenFile(from+"/holes", os.O_WRONLY, 0)
	must(err)
	_, err = tail.WriteAt([]byte("end"), 32<<20)
	must(err)
	must(tail.Close())
	attribute := unix.Setxattr(from+"/dir", "user.note", []byte("kept"), 0)
	must(os.Chtimes(from+"/dir", long, long))

	must(Copy(t.Context(), from, to))
	stat := func(name string) (s unix.Stat_t) {
		t.Helper()
		must(unix.Lstat(filepath.Join(to, name), &s))
		return s
	}
	if rows, same := stat("dir/rows"), stat("same"); rows.Ino != same.Ino || rows.Mode&0o777 != 0o640 {
		t.Errorf("two names of a file became %+v and %+v", rows, same)
	}
	if dir := stat("dir"); dir.Mtim.Nano() != long.UnixNano() || dir.Mode&0o777 != 0o750 {
		t.Errorf("the folder became %+v", dir)
	}
	if holes := stat("holes"); holes.Size != 64<<20 || holes.Blocks > 2000 {
		t.Errorf("a sparse file has %d bytes in %d blocks", holes.Size, holes.Blocks)
	}
	if pipe := stat("pipe"); pipe.Mode&unix.S_IFMT != unix.S_IFIFO {
		t.Errorf("a pipe has mode %o", pipe.Mode)
	}
	if target, err := os.Readlink(to + "/link"); target != "nowhere" {
		t.Errorf("a link leads to %q, %v", target, err)
	}
	value := make([]byte, 10)
	if n, err := unix.Getxattr(to+"/dir", "user.note", value); attribute == nil && (err != nil || string(value[:n]) != "kept") {
		t.Errorf("an extended attribute is %q, %v", value[:max(n, 0)], err)
	}
	data := make([]byte, 3)
	copied, err := os.Open(to + "/holes")
	must(err)
	defer copied.Close()
	if _, err := copied.ReadAt(data, 32<<20); err != nil || string(data) != "end" {
		t.Errorf("what lies behind a hole is %q, %v", data, err)
	}
}
