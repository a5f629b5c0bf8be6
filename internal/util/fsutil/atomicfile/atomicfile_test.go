package atomicfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

func TestAFileIsReplacedWholeAndForItsOwnerAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	for _, text := range []string{"first, and longer", "second"} {
		if err := atomicfile.WriteFile(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("the file holds %q, %v; want %q", got, err, text)
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v, %v; want 0600", info.Mode(), err)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 {
		t.Errorf("the folder holds %v, %v; want the file alone", entries, err)
	}
}

func TestWriteAppliesModeAndModTime(t *testing.T) {
	path, epoch := filepath.Join(t.TempDir(), "script"), time.Unix(0, 0)
	if err := atomicfile.Write(path, []byte("text"), atomicfile.Options{Mode: 0o700, ModTime: epoch, NoSync: true}); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o700 || !info.ModTime().Equal(epoch) || info.Size() != 4 {
		t.Errorf("got mode %v, time %v, size %d; want 0700, %v, 4", info.Mode(), info.ModTime(), info.Size(), epoch)
	}
}

func TestWriteCreatesTheTemporaryFileInTempDir(t *testing.T) {
	path, opts := filepath.Join(t.TempDir(), "task"), atomicfile.Options{TempDir: filepath.Join(t.TempDir(), "temp")}
	if err := atomicfile.Write(path, nil, opts); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing TempDir: got %v, want os.ErrNotExist", err)
	}
	if err := os.Mkdir(opts.TempDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := atomicfile.Write(path, nil, opts); err != nil {
		t.Error(err)
	}
}

func TestAFailedWriteLeavesTheFileAsItWas(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "keys")
	if err := os.Mkdir(path, 0o700); err != nil { // a folder can't be replaced by a file
		t.Fatal(err)
	}
	if err := atomicfile.WriteFile(path, []byte("text")); err == nil {
		t.Error("a folder was replaced by a file")
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 {
		t.Errorf("the folder holds %v, %v; want what it held before", entries, err)
	}
}
