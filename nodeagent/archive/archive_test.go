package archive_test

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sampleVolume creates a directory with one of every kind of entry that a volume can hold.
func sampleVolume(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "volume")
	long := time.Date(2020, 1, 2, 3, 4, 5, 678, time.UTC)
	must(t, os.MkdirAll(dir+"/data/empty", 0o750))
	must(t, os.WriteFile(dir+"/data/rows", []byte("some rows"), 0o640))
	must(t, os.WriteFile(dir+"/data/"+strings.Repeat("long", 60), nil, 0o600))
	must(t, os.Link(dir+"/data/rows", dir+"/same"))
	must(t, os.Symlink("/etc/passwd", dir+"/link"))
	must(t, os.Link(dir+"/link", dir+"/zlink"))
	must(t, unix.Mkfifo(dir+"/pipe", 0o600))
	must(t, os.WriteFile(dir+"/holes", []byte("begin"), 0o600))
	must(t, os.Truncate(dir+"/holes", 64<<20))
	file, err := os.OpenFile(dir+"/holes", os.O_WRONLY, 0)
	must(t, err)
	_, err = file.WriteAt([]byte("middle"), 32<<20)
	must(t, errors.Join(err, file.Close()))
	if err := unix.Setxattr(dir+"/data", "user.a=b%", []byte("kept\x00"), 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
		t.Fatal(err)
	}
	if privileges.Root() == nil {
		must(t, os.Chown(dir+"/data/rows", 999, 3_000_000))
		must(t, unix.Mknod(dir+"/null", unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
	}
	must(t, unix.Chmod(dir+"/data/rows", 0o4711))
	must(t, os.Chtimes(dir+"/data", long, long))
	return dir
}

func packed(t *testing.T, dir string) ([]byte, archive.Sum) {
	t.Helper()
	var stream bytes.Buffer
	sum, err := archive.Pack(t.Context(), dir, &stream, nil)
	must(t, err)
	return stream.Bytes(), sum
}

func TestRoundTripPreservesSum(t *testing.T) {
	from, to := sampleVolume(t), filepath.Join(t.TempDir(), "copy")
	stream, sum := packed(t, from)
	must(t, archive.Unpack(t.Context(), bytes.NewReader(stream), to))
	copied, err := archive.SumOf(t.Context(), to, nil)
	must(t, err)
	if copied != sum || sum.Bytes < 64<<20 {
		t.Errorf("sum of the copy = %+v, want %+v", copied, sum)
	}
}

func TestUnpackedFilesDoNotInheritTheHostsACL(t *testing.T) {
	// u::rwx,u:1000:rwx,g::---,m::rwx,o::--- in the format of linux/posix_acl_xattr.h
	acl, err := hex.DecodeString("02000000" + "01000700ffffffff" + "02000700e8030000" + "04000000ffffffff" + "10000700ffffffff" + "20000000ffffffff")
	must(t, err)
	parent := t.TempDir()
	if err := unix.Setxattr(parent, "system.posix_acl_default", acl, 0); err != nil {
		t.Skipf("needs POSIX ACLs: %v", err)
	}
	stream, sum := packed(t, sampleVolume(t))
	must(t, archive.Unpack(t.Context(), bytes.NewReader(stream), parent+"/copy"))
	if copied, err := archive.SumOf(t.Context(), parent+"/copy", nil); err != nil || copied != sum {
		t.Errorf("sum of the copy = %+v (error %v), want %+v", copied, err, sum)
	}
}

func TestCopyIsVerifiedOnAHostThatLabelsEveryFile(t *testing.T) {
	dir := sampleVolume(t)
	_, unlabeled := packed(t, dir)
	if _, err := unix.Getxattr(dir, "security.selinux", nil); err == nil {
		t.Skip("this host labels the original too")
	}
	if err := unix.Setxattr(dir, "security.selinux", []byte("system_u:object_r:var_lib_t:s0"), 0); err != nil {
		t.Skip(err)
	}
	_, labeled := packed(t, dir)
	for _, want := range []archive.Sum{unlabeled, labeled} {
		if got, err := archive.SumLike(t.Context(), dir, want.Digest, nil); err != nil || got != want {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
	}
}

func TestDigestDetectsEveryChange(t *testing.T) {
	for name, change := range map[string]func(dir string) error{
		"content": func(dir string) error {
			info, err := os.Stat(dir + "/data/rows")
			must(t, err)
			return errors.Join(os.WriteFile(dir+"/data/rows", []byte("some Rows"), 0), os.Chtimes(dir+"/data/rows", time.Time{}, info.ModTime()))
		},
		"mode":      func(dir string) error { return os.Chmod(dir+"/data/rows", 0o644) },
		"time":      func(dir string) error { return os.Chtimes(dir+"/holes", time.Time{}, time.Unix(1, 0)) },
		"attribute": func(dir string) error { return unix.Setxattr(dir+"/same", "user.new", nil, 0) },
		"file":      func(dir string) error { return os.Remove(dir + "/pipe") },
		"root directory mode": func(dir string) error {
			return os.Chmod(dir, 0o711)
		},
	} {
		dir := sampleVolume(t)
		before, err := archive.SumOf(t.Context(), dir, nil)
		must(t, err)
		must(t, change(dir))
		if after, err := archive.SumOf(t.Context(), dir, nil); err != nil || after.Digest == before.Digest {
			t.Errorf("changing the %s did not change the digest (err %v)", name, err)
		}
	}
}

func TestProgressAddsUpToDiskUsage(t *testing.T) {
	dir := sampleVolume(t)
	size, err := archive.Size(t.Context(), dir)
	must(t, err)
	read := int64(0)
	_, err = archive.Pack(t.Context(), dir, new(bytes.Buffer), func(bytes int64) { read += bytes })
	if err != nil || read != size || size == 0 || size > 1<<20 {
		t.Errorf("progress = %d bytes, want %d (err %v)", read, size, err)
	}
}

func TestArchiveIsReadableByTar(t *testing.T) {
	stream, _ := packed(t, sampleVolume(t))
	plain, err := zstd.NewReader(bytes.NewReader(stream))
	must(t, err)
	defer plain.Close()
	list := exec.Command("tar", "-tf", "-")
	list.Stdin = plain
	if names, err := list.CombinedOutput(); err != nil || !strings.Contains(string(names), "./data/rows") && !strings.Contains(string(names), "data/rows") {
		t.Errorf("tar -tf = %s, %v", names, err)
	}
}

func TestTruncatedArchiveIsRejected(t *testing.T) {
	stream, _ := packed(t, sampleVolume(t))
	for _, length := range []int{0, 1, 100, len(stream) / 2, len(stream) - 1} {
		if err := archive.Unpack(t.Context(), bytes.NewReader(stream[:length]), filepath.Join(t.TempDir(), "copy")); err == nil {
			t.Errorf("Unpack accepted %d of %d bytes", length, len(stream))
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := archive.Unpack(ctx, bytes.NewReader(stream), filepath.Join(t.TempDir(), "copy")); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled Unpack returned %v, want context.Canceled", err)
	}
}

func TestUnpackCannotEscapeDirectory(t *testing.T) {
	root := tar.Header{Name: "./", Typeflag: tar.TypeDir, Mode: 0o755}
	link := tar.Header{Name: "out", Typeflag: tar.TypeSymlink, Linkname: ".."}
	for name, headers := range map[string][]tar.Header{
		"no root directory":           {{Name: "file", Typeflag: tar.TypeReg}},
		"parent":                      {root, {Name: "../file", Typeflag: tar.TypeReg}},
		"absolute":                    {root, {Name: "/file", Typeflag: tar.TypeReg}},
		"through a symlink":           {root, link, {Name: "out/file", Typeflag: tar.TypeReg}},
		"over a symlink":              {root, link, {Name: "out", Typeflag: tar.TypeReg}},
		"hard link to outside":        {root, {Name: "file", Typeflag: tar.TypeLink, Linkname: "../secret"}},
		"hard link through a symlink": {root, link, {Name: "file", Typeflag: tar.TypeLink, Linkname: "out/secret"}},
		"hole past the end":           {root, {Name: "file", Typeflag: tar.TypeReg, PAXRecords: map[string]string{"GITSWARM.holes": "0-99"}}},
	} {
		var stream bytes.Buffer
		compressed, err := zstd.NewWriter(&stream)
		must(t, err)
		writer := tar.NewWriter(compressed)
		for _, header := range headers {
			header.Uid, header.Gid = os.Getuid(), os.Getgid()
			must(t, writer.WriteHeader(&header))
		}
		must(t, errors.Join(writer.Close(), compressed.Close()))

		dir := t.TempDir()
		must(t, os.WriteFile(dir+"/secret", nil, 0o600))
		if err := archive.Unpack(t.Context(), &stream, dir+"/copy"); err == nil {
			t.Errorf("%s: Unpack succeeded, want an error", name)
		}
		if entries, _ := os.ReadDir(dir); len(entries) > 2 {
			t.Errorf("%s: files were written outside the directory: %v", name, entries)
		}
	}
}
