package restic

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeNoise(t *testing.T, name string, size int, seed byte) {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	check(t, os.WriteFile(name, data, 0o640))
}

// newVolume returns a directory with every kind of entry that a backup must preserve.
func newVolume(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "-data")
	at := func(name string) string { return filepath.Join(dir, name) }
	check(t, os.MkdirAll(at("empty"), 0o750))
	writeNoise(t, at("large"), 2<<20, 1)
	check(t, errors.Join(
		os.Link(at("large"), at("link")), os.Symlink("/etc/passwd", at("symlink")), unix.Mkfifo(at("fifo"), 0o600),
		os.WriteFile(at("sparse"), []byte("start"), 0o600), os.Truncate(at("sparse"), 32<<20), os.Chmod(dir, os.ModeSetgid|0o770),
	))
	_ = unix.Setxattr(at("large"), "user.note", []byte("kept"), 0) // not every file system supports it
	_ = unix.Setxattr(at("empty"), "user.mark", []byte("kept"), 0)
	if privileges.Root() == nil {
		check(t, errors.Join(os.Chown(dir, 70, 71), os.Chown(at("large"), 1234, 5678), os.Lchown(at("symlink"), 12, 34)))
	}
	return dir
}

func TestSnapshotsAreIncrementalAndRestoreEverything(t *testing.T) {
	privileges.Require(t, privileges.Programs("restic"))
	ctx, s3, dir := t.Context(), seaweed.StartForTest(t), newVolume(t)
	check(t, CheckInstalled(ctx))
	r := Repository{URL: "s3:" + s3.Endpoint + "/" + seaweed.Bucket + "/repo", Password: "password", Access: s3.Access(""), Dir: t.TempDir()}
	check(t, r.Init(ctx))
	writeNoise(t, filepath.Join(dir, "temporary"), 4<<20, 2)
	first, err := r.Backup(ctx, dir, "1")
	check(t, err)
	check(t, os.Remove(filepath.Join(dir, "temporary")))
	second, err := r.Backup(ctx, dir, "2")
	check(t, err)
	if first.Added < 6<<20 || second.Added > 64<<10 {
		t.Errorf("the backups added %d and %d bytes", first.Added, second.Added)
	}

	versions := memoryFiles{}
	versions.load(t, s3, "index/")
	check(t, r.Prune(ctx, []string{"2"}))
	versions.load(t, s3, "")
	if _, err := r.RestoreFrom(ctx, versions, second.Snapshot, t.TempDir()); err != nil {
		t.Errorf("restore with the deleted indexes, whose packs are gone: %v", err)
	}
	if size := storedBytes(ctx, t, s3); size > 3<<20 {
		t.Errorf("%d bytes remain after pruning", size)
	}
	if _, err := r.Restore(ctx, first.Snapshot, t.TempDir()); err == nil {
		t.Error("a pruned snapshot was restored")
	}

	// A snapshot that is taken after the bucket lost data must be complete.
	packs, err := s3.Keys(ctx, seaweed.Bucket, "repo/data/")
	check(t, err)
	for _, pack := range packs {
		check(t, s3.Remove(ctx, seaweed.Bucket, pack))
	}
	check(t, r.RepairIndex(ctx))
	second, err = r.Backup(ctx, dir, "3")
	check(t, err)

	r.Access.AccessKey, r.Dir = seaweed.ReaderAccessKey, t.TempDir()
	restored, err := r.Restore(ctx, second.Snapshot, t.TempDir())
	check(t, err)
	want, err := archive.SumOf(ctx, dir, nil)
	check(t, err)
	if got, err := archive.SumLike(ctx, restored, want.Digest, nil); err != nil || got.Digest != want.Digest {
		t.Errorf("restored %+v (error %v), want %+v", got, err, want)
	}
	if size, err := archive.Size(ctx, restored); err != nil || size > 4<<20 {
		t.Errorf("the restored files use %d bytes (error %v), so holes were filled", size, err)
	}
}

// memoryFiles is a copy of a repository.
type memoryFiles map[string][]byte

func (m memoryFiles) load(t *testing.T, s3 *seaweed.Server, dir string) {
	keys, err := s3.Keys(t.Context(), seaweed.Bucket, "repo/"+dir)
	check(t, err)
	for _, key := range keys {
		m[strings.TrimPrefix(key, "repo/")], err = s3.Get(t.Context(), seaweed.Bucket, key)
		check(t, err)
	}
}

func (m memoryFiles) Sizes() map[string]int64 {
	sizes := make(map[string]int64)
	for name, data := range m {
		sizes[name] = int64(len(data))
	}
	return sizes
}

func (m memoryFiles) Read(_ context.Context, name string, offset, length int64, to io.Writer) error {
	_, err := to.Write(m[name][offset:][:length])
	return err
}

func storedBytes(ctx context.Context, t *testing.T, s3 *seaweed.Server) (size int) {
	keys, err := s3.Keys(ctx, seaweed.Bucket, "repo/")
	check(t, err)
	for _, key := range keys {
		data, err := s3.Get(ctx, seaweed.Bucket, key)
		check(t, err)
		size += len(data)
	}
	return size
}

// install makes a shell script the only restic on PATH.
func install(t *testing.T, script string) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if script != "" {
		check(t, os.WriteFile(filepath.Join(dir, "restic"), []byte("#!/bin/sh\n"+script), 0o700))
	}
}

func TestAMissingOrOldProgramIsExplained(t *testing.T) {
	for script, want := range map[string]string{"": "not installed", "echo restic 0.14.0 compiled with go1.19": "0.14 is too old"} {
		install(t, script)
		if err := CheckInstalled(t.Context()); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "install restic") {
			t.Errorf("CheckInstalled = %v, want %q", err, want)
		}
	}
}

// Root can read every file, so a script stands in for restic.
func TestAnIncompleteSnapshotIsAFailure(t *testing.T) {
	install(t, `echo '{"snapshot_id":"abc"}'; echo '{"error":{"message":"read a: input/output error"}}' >&2; exit 3`)
	if _, err := (Repository{Dir: t.TempDir()}).Backup(t.Context(), t.TempDir(), "1"); err == nil || !strings.Contains(err.Error(), "input/output error") {
		t.Errorf("Backup = %v", err)
	}
}
