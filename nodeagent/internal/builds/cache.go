package builds

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// The extensions of cache files, which sort in the order of eviction.
const (
	spareExt      = ".next"
	previewExt    = ".preview"
	productionExt = ".production"
)

// caches is a directory with one file system image per scope. An image has another name while it is
// mounted, so one that was not unmounted cleanly is never used again.
type caches string

func (c caches) active() string { return filepath.Join(string(c), "active") }

// throttled is the marker of a writeThrottle.
func (c caches) throttled() string { return filepath.Join(string(c), "throttled") }

// mountPoint is where a builder sees its disk. It is empty for everyone else.
func (c caches) mountPoint() string { return filepath.Join(string(c), "mnt") }

func (c caches) path(scope string, preview bool) string {
	ext := productionExt
	if preview {
		ext = previewExt
	}
	return filepath.Join(string(c), fmt.Sprintf("%x%s", sha256.Sum256([]byte(scope)), ext))
}

// checkOut makes a cache the active image, and reports whether there was one of the right size.
func (c caches) checkOut(path string, size int64) (bool, error) {
	if err := os.RemoveAll(c.active()); err != nil {
		return false, err
	}
	if info, err := os.Stat(path); err != nil || info.Size() != size || os.Rename(path, c.active()) != nil {
		return false, removeImage(path)
	}
	dir, err := os.Open(string(c))
	if err != nil {
		return false, err
	}
	defer dir.Close()
	return true, dir.Sync()
}

// checkIn keeps the active image, and evicts caches until all of them fit in limit bytes.
func (c caches) checkIn(path string, limit int64) error {
	info, err := os.Stat(c.active())
	if err != nil || allocated(info) > limit { // it would evict all others, and then itself
		return errors.Join(err, removeImage(c.active()))
	}
	if err := errors.Join(os.Chtimes(c.active(), time.Time{}, time.Now()), os.Rename(c.active(), path)); err != nil {
		return err
	}
	_, err = c.evict(func(total int64) bool { return total > limit })
	return err
}

// remove deletes a cache if it exists. It renames the file first, because a build could otherwise check it
// out while it is being emptied. What a crash leaves of it is evicted like any preview's cache.
func (c caches) remove(path string) error {
	removed := path + ".removed" + previewExt
	if err := os.Rename(path, removed); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return removeImage(removed)
}

// list returns the caches that no build uses, and their total size.
func (c caches) list() (files []fs.FileInfo, total int64, err error) {
	entries, err := os.ReadDir(string(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && filepath.Ext(entry.Name()) != "" {
			files, total = append(files, info), total+allocated(info)
		}
	}
	return files, total, err
}

// evict removes caches while needed returns true for their total size: spares first, then those of previews,
// and then the least recently used.
func (c caches) evict(needed func(total int64) bool) (freed int64, err error) {
	files, total, err := c.list()
	slices.SortFunc(files, func(a, b fs.FileInfo) int {
		return cmp.Or(cmp.Compare(filepath.Ext(a.Name()), filepath.Ext(b.Name())), a.ModTime().Compare(b.ModTime()))
	})
	for _, file := range files {
		if !needed(total - freed) {
			break
		}
		if err := os.RemoveAll(filepath.Join(string(c), file.Name())); err != nil {
			return freed, err
		}
		freed += allocated(file)
	}
	return freed, err
}

// allocated returns the bytes that a sparse file occupies.
func allocated(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }
