package archive_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

const terabyte = 1 << 40

// writeAt writes text into a file at each of the offsets.
func writeAt(t *testing.T, name, text string, offsets ...int64) {
	t.Helper()
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600)
	must(t, err)
	for _, offset := range offsets {
		_, err = file.WriteAt([]byte(text), offset)
		must(t, err)
	}
	must(t, file.Close())
}

// sparseVolume creates a directory that would take hours to process at its apparent size.
func sparseVolume(t *testing.T) string {
	dir := sampleVolume(t)
	var scattered []int64 // more ranges than the record of holes can list
	for i := range int64(2500) {
		scattered = append(scattered, i*(terabyte/2500))
	}
	writeAt(t, dir+"/image", "block", scattered...)
	writeAt(t, dir+"/lastlog", "", 0)
	writeAt(t, dir+"/"+strings.Repeat("tail", 40), "end", terabyte+1)
	writeAt(t, dir+"/zplain", "rows", 0)
	must(t, errors.Join(os.Truncate(dir+"/lastlog", terabyte+7), os.Truncate(dir+"/image", terabyte)))
	return dir
}

func wantCopy(t *testing.T, dir string, want archive.Sum) {
	t.Helper()
	got, err := archive.SumLike(t.Context(), dir, want.Digest, nil)
	size, err2 := archive.Size(t.Context(), dir)
	if err := errors.Join(err, err2); err != nil || got != want || size > 128<<20 {
		t.Errorf("the copy has sum %+v and uses %d bytes (err %v), want sum %+v and the holes kept", got, size, err, want)
	}
}

func TestSparseFilesCostTheirRealSize(t *testing.T) {
	to := filepath.Join(t.TempDir(), "copy")
	stream, sum := packed(t, sparseVolume(t))
	must(t, archive.Unpack(t.Context(), bytes.NewReader(stream), to))
	wantCopy(t, to, sum)
	if len(stream) > 1<<20 || sum.Bytes < 3*terabyte {
		t.Errorf("the archive has %d bytes for files of %d bytes", len(stream), sum.Bytes)
	}
	for length := range 20 {
		cut := stream[:len(stream)*length/20]
		if archive.Unpack(t.Context(), bytes.NewReader(cut), filepath.Join(t.TempDir(), "copy")) == nil {
			t.Errorf("Unpack accepted %d of %d bytes", len(cut), len(stream))
		}
	}
}

func TestTarExtractsSparseFiles(t *testing.T) {
	stream, sum := packed(t, sparseVolume(t))
	plain, err := zstd.NewReader(bytes.NewReader(stream))
	must(t, err)
	defer plain.Close()
	to := t.TempDir()
	extract := exec.Command("tar", "-xpf", "-", "--numeric-owner", "--xattrs", "-C", to)
	extract.Stdin = plain
	if output, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, output)
	}
	wantCopy(t, to, sum)
}

func TestSparseDigestDependsOnContentButNotOnHoles(t *testing.T) {
	dir := sparseVolume(t)
	before, err := archive.SumOf(t.Context(), dir, nil)
	must(t, err)
	info, err := os.Stat(dir + "/lastlog")
	must(t, err)
	seen := map[swarm.Digest]bool{before.Digest: true}
	for _, step := range []struct {
		text    string
		offset  int64
		changes bool
	}{
		{strings.Repeat("\x00", 300_000), 12345, false},
		{"x", 1 << 20, true},
		{"\x00" + strings.Repeat("\x00", 4095) + "x", 1 << 20, true}, // the same block, moved
	} {
		writeAt(t, dir+"/lastlog", step.text, step.offset)
		must(t, os.Chtimes(dir+"/lastlog", info.ModTime(), info.ModTime()))
		after, err := archive.SumLike(t.Context(), dir, before.Digest, nil)
		must(t, err)
		if seen[after.Digest] == step.changes {
			t.Errorf("writing %d bytes at %d: digest changed = %v", len(step.text), step.offset, !step.changes)
		}
		seen[after.Digest] = true
	}
}

// The archive was written by a build without the sparse format. It has a file with a 300 MiB hole.
func TestOlderArchiveStillVerifies(t *testing.T) {
	privileges.Require(t, privileges.Root)
	const digest = "sha256:83e16526abf72a48786f299c8facdfebecffcf6af3e18c53d0b9eeea24ce7e6d"
	stream, err := os.ReadFile("testdata/dense.tar.zst")
	must(t, err)
	to := filepath.Join(t.TempDir(), "copy")
	must(t, archive.Unpack(t.Context(), bytes.NewReader(stream), to))
	wantCopy(t, to, archive.Sum{Entries: 3, Bytes: 300<<20 + 4, Digest: digest})
}
