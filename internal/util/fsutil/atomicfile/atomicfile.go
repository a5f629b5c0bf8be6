// Package atomicfile writes files that a crash leaves either as they were or as
// they should be. It keeps nothing open and retries nothing: after a failed
// fsync nobody knows what the disk holds, so the caller must stop.
package atomicfile

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// WriteFile replaces a file by data, mode 0600, whole or not at all, and
// returns once both the file and its name are on the disk.
func WriteFile(path string, data []byte) error {
	return Write(path, data, Options{})
}

// Options configures Write. The zero value behaves like WriteFile.
type Options struct {
	Mode    os.FileMode // before the umask; defaults to 0600
	ModTime time.Time   // defaults to the time of the write
	TempDir string      // must be on the file's file system; defaults to the file's directory

	// NoSync skips fsync. The write is still atomic if the process crashes, but a power failure
	// can leave the file missing or incomplete.
	NoSync bool
}

// Write atomically replaces the file at path with data.
func Write(path string, data []byte, opts Options) error {
	dir := filepath.Dir(path)
	temp := filepath.Join(cmp.Or(opts.TempDir, dir), fmt.Sprintf(".new-%d", rand.Uint64()))
	// os.CreateTemp takes no mode, and a later chmod would ignore the umask.
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(opts.Mode, 0o600))
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	_, err = f.Write(data)
	if err == nil && !opts.ModTime.IsZero() {
		err = os.Chtimes(temp, opts.ModTime, opts.ModTime)
	}
	if err == nil && !opts.NoSync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		_ = os.Remove(temp)
		return fmt.Errorf("write %s: %w", path, err)
	}
	if opts.NoSync {
		return nil
	}
	return SyncFolder(dir)
}

// Target returns the file to replace when a user asks to write to path. A rename would replace a
// symbolic link or a device itself, so Target follows links and rejects anything but a regular file
// or a new name.
func Target(path string) (string, error) {
	info, err := os.Stat(path) // first, so that the kernel's fs.protected_symlinks applies
	if errors.Is(err, os.ErrNotExist) {
		if _, err := os.Lstat(path); err == nil {
			return "", fmt.Errorf("%s is a symbolic link to a file that does not exist", path)
		}
		return path, nil
	}
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	if now, err := os.Lstat(target); err != nil || !os.SameFile(info, now) {
		return "", fmt.Errorf("%s was changed by another process", path)
	}
	return target, nil
}

// SyncFolder puts the names in a folder on the disk.
func SyncFolder(path string) error {
	if runtime.GOOS == "windows" { // cannot sync a directory
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}
