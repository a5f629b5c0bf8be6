package cutover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A watermark is a timestamp that protects new data in gitswarm's volumes. Data older than the
// watermark was copied from Docker or back to Docker. Newer data exists only in gitswarm and must
// not be overwritten. The timestamp is stored as the mtime of an empty file.
type watermark struct {
	record string      // see migration.recordFile
	active atomic.Bool // this process may be writing to gitswarm's volumes
}

// A killed migration cannot record when it last wrote, so the watermark is advanced every
// touchInterval while copying. touchSlack allows for late updates on a busy node.
const (
	touchInterval = time.Second
	touchSlack    = 5 * time.Second
)

func (c *watermark) file() string { return c.record + ".copied" }

func (c *watermark) touch() error {
	now := time.Now()
	err := os.Chtimes(c.file(), now, now)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(c.file(), nil, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the time of the volume copy: %w", err)
	}
	return nil
}

// begin advances the watermark and marks it active until end is called.
func (c *watermark) begin() error {
	err := c.touch()
	c.active.Store(err == nil)
	return err
}

func (c *watermark) end() {
	if c.active.Swap(false) {
		_ = c.touch()
	}
}

// startTouching periodically advances the watermark while it is active. The returned function stops
// the updates and waits for the goroutine to exit.
func (c *watermark) startTouching(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep.For(ctx, touchInterval) == nil {
			if c.active.Load() {
				_ = c.touch() // on failure, the next migration at worst rejects data that it could have replaced
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// ensure creates the watermark file if it is missing. Older versions used the mtime of the
// migration record as the watermark, so ensure must be called before the record is written. If
// there is no record, no data came from Docker and the watermark is the Unix epoch.
func (c *watermark) ensure() error {
	if _, err := os.Stat(c.file()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	until := time.Unix(0, 0)
	old, err := os.Stat(c.record)
	if err == nil {
		until = old.ModTime()
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.Write(c.file(), nil, atomicfile.Options{ModTime: until})
	}
	if err != nil {
		return fmt.Errorf("record the time of the volume copy: %w", err)
	}
	return nil
}

func (c *watermark) until() (time.Time, error) {
	info, err := os.Stat(c.file())
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("read the time of the last volume copy: %w", err)
	}
	return info.ModTime().Add(touchSlack), nil
}

// checkOverwrite returns an error if a volume contains files that Docker never had. Such files
// exist if the stack has run in gitswarm outside of a migration.
func (c *watermark) checkOverwrite(volumes []volume) error {
	until, err := c.until()
	if err != nil {
		return err
	}
	for _, v := range volumes {
		newer, err := writtenSince(v.gitswarmDir, until)
		if err != nil {
			return fmt.Errorf("check gitswarm volume %s for new data: %w", v.name, err)
		}
		if newer != "" {
			return fmt.Errorf("gitswarm volume %s has data that is not in Docker and would be lost, such as %s. "+
				"If it is not needed, delete it: find %s -mindepth 1 -delete. Otherwise move it elsewhere first", v.name, newer, v.gitswarmDir)
		}
	}
	return nil
}

// writtenSince returns a file under dir that was created or changed after the given time, or "" if
// there is none. It compares the ctime, which applications cannot set.
func writtenSince(dir string, since time.Time) (found string, err error) {
	err = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || info.IsDir() {
			return err
		}
		changed := info.Sys().(*syscall.Stat_t).Ctim
		if time.Unix(changed.Unix()).After(since) {
			found = name
			return fs.SkipAll
		}
		return nil
	})
	return found, err
}
