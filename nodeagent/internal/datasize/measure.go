package datasize

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
)

// Measure returns the bytes that the files in a directory take on disk. Files may come and go meanwhile, and a
// directory that does not exist is empty.
func Measure(ctx context.Context, dir string) (size int64, err error) {
	linked := make(map[uint64]bool)
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil && entry.Type().IsRegular() {
			info, err = entry.Info()
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if info == nil {
			return ctx.Err()
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && !linked[stat.Ino] {
			size += stat.Blocks * 512
			if stat.Nlink > 1 {
				linked[stat.Ino] = true
			}
		}
		return ctx.Err()
	})
	return size, err
}
