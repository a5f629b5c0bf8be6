// Package mirror copies a directory tree incrementally, like rsync: first while applications are
// still writing to it, then again, quickly, after they have stopped. It never modifies the source.
package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// A Copy keeps a destination directory in sync with a source directory.
type Copy struct {
	src, dst   string
	settleTime time.Duration

	root    unix.Stat_t            // the source directory, as of the first pass
	synced  map[string]unix.Stat_t // stat of each copied file; omitted if a later write might not change it
	skipped int                    // number of files that the last pass did not read
}

// New returns a Copy from src to dst. Its first pass compares every byte.
func New(src, dst string) *Copy { return &Copy{src: src, dst: dst, settleTime: settleTime} }

// blockSize is the unit in which files are compared and rewritten.
const blockSize = 1 << 20

// settleTime is how long a file must be unmodified before its timestamps are trusted. The kernel's
// timestamp clock is coarse, so two writes in quick succession can leave the same timestamp. A
// write to a page that is already dirty does not update the timestamps either, so the first pass
// starts by flushing the file system.
const settleTime = time.Second

// Sync makes the destination identical to the source. If it returns nil and nothing wrote to the
// source in the meantime, the copy is complete and durable. Sync fails if the source directory has
// been replaced since the first pass, for example by an unmount.
func (c *Copy) Sync(ctx context.Context) error { return c.pass(ctx, c.synced == nil) }

// Follow copies changes while applications are still writing, which leaves less work for Sync.
func (c *Copy) Follow(ctx context.Context) error { return c.pass(ctx, true) }

func (c *Copy) pass(ctx context.Context, live bool) error {
	if err := c.sync(ctx, live); err != nil {
		return fmt.Errorf("copy %s to %s: %w", c.src, c.dst, err)
	}
	return nil
}

// sync makes one pass. In a live pass, the source may be in use, so both file systems are flushed
// in full. Without that flush, an application could modify a dirty page again without changing the
// file's timestamp.
func (c *Copy) sync(ctx context.Context, live bool) error {
	src, err := os.OpenRoot(c.src) // containers cannot escape the root through symlinks
	if err != nil {
		return err
	}
	defer src.Close()
	if err := c.checkRoot(src); err != nil {
		return err
	}
	if _, err := os.Lstat(c.dst); err != nil { // the previous copy was renamed into use or removed
		c.synced = nil
	}
	if err := os.MkdirAll(c.dst, 0o700); err != nil {
		return err
	}
	dst, err := os.OpenRoot(c.dst)
	if err != nil {
		return err
	}
	defer dst.Close()
	w := c.newWalker(ctx, src, dst)
	if w.syncFiles = !live; w.syncFiles { // few files have changed
		err := w.copyDir(".")
		c.skipped = w.skipped
		return errors.Join(err, w.syncChanged())
	}
	if err := syncFS(src); err != nil {
		return err
	}
	if err := w.copyDir("."); err != nil {
		return err
	}
	c.synced = w.synced
	return syncFS(dst)
}

// checkRoot returns an error if the source is not the same directory as in the first pass.
func (c *Copy) checkRoot(src *os.Root) error {
	dir, err := src.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	var current unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &current); err != nil {
		return err
	}
	if c.root.Ino != 0 && (c.root.Ino != current.Ino || c.root.Dev != current.Dev) {
		return errors.New("the source directory was unmounted or replaced since the first copy")
	}
	c.root = current
	return nil
}

// syncFS flushes the file system that contains root.
func syncFS(root *os.Root) error {
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}

type walker struct {
	ctx          context.Context
	src, dst     *os.Root
	prev, synced map[string]unix.Stat_t
	links        tree.Links
	touched      map[string]bool // destination directories whose entries have changed
	skipped      int
	syncFiles    bool     // fsync changed files and directories instead of the whole file system
	changed      []string // paths to fsync
	have, want   []byte   // block buffers for the destination and the source

	settledBefore time.Time // files modified after this may change again without new timestamps
}

func (c *Copy) newWalker(ctx context.Context, src, dst *os.Root) *walker {
	return &walker{
		ctx: ctx, src: src, dst: dst, prev: c.synced, settledBefore: time.Now().Add(-c.settleTime),
		synced: map[string]unix.Stat_t{}, links: tree.Links{}, touched: map[string]bool{},
		have: make([]byte, blockSize), want: make([]byte, blockSize),
	}
}

// copyDir copies a directory's entries and then its attributes. The attributes come last because
// changing the entries updates the directory's timestamps.
func (w *walker) copyDir(name string) error {
	source, err := w.src.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	entries, err := source.ReadDir(-1)
	if err != nil {
		return err
	}
	if err := w.removeExtraneous(name, entries); err != nil {
		return err
	}
	for _, entry := range entries {
		if err := w.ctx.Err(); err != nil {
			return err
		}
		if err := w.copyEntry(path.Join(name, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) { // the entry may have been deleted since ReadDir
			return err
		}
	}
	target, err := w.dst.Open(name)
	if err != nil {
		return err
	}
	defer target.Close()
	if err := copyAttrs(source, target); err != nil || !w.touched[name] {
		return err
	}
	w.changed = append(w.changed, name)
	return nil
}

// maxConcurrentSyncs is the number of concurrent fsync calls. The file system's journal commits
// them in one batch.
const maxConcurrentSyncs = 16

// syncChanged flushes the changed files and directories to disk.
func (w *walker) syncChanged() error {
	var g errgroup.Group
	g.SetLimit(maxConcurrentSyncs)
	for _, name := range w.changed {
		g.Go(func() error {
			target, err := w.dst.Open(name)
			if err != nil {
				return err
			}
			return errors.Join(target.Sync(), target.Close())
		})
	}
	return g.Wait()
}

// removeExtraneous removes destination entries that are missing from the source directory or have a
// different type there.
func (w *walker) removeExtraneous(name string, entries []fs.DirEntry) error {
	target, err := w.dst.Open(name)
	if err != nil {
		return err
	}
	defer target.Close()
	existing, err := target.ReadDir(-1)
	if err != nil {
		return err
	}
	kinds := make(map[string]fs.FileMode, len(entries))
	for _, entry := range entries {
		kinds[entry.Name()] = entry.Type()
	}
	for _, old := range existing {
		if kind, ok := kinds[old.Name()]; !ok || kind != old.Type() {
			if err := w.dst.RemoveAll(path.Join(name, old.Name())); err != nil {
				return err
			}
			w.touched[name] = true
		}
	}
	return nil
}

func (w *walker) copyEntry(name string) error {
	info, err := w.src.Lstat(name)
	if err != nil {
		return err
	}
	switch info.Mode().Type() {
	case fs.ModeDir:
		if err := w.dst.Mkdir(name, 0o700); err == nil {
			w.touched[path.Dir(name)], w.touched[name] = true, true
		} else if !errors.Is(err, fs.ErrExist) {
			return err
		}
		return w.copyDir(name)
	case 0, fs.ModeSymlink:
		if _, err := w.dst.Lstat(name); err != nil {
			w.touched[path.Dir(name)] = true
		}
	}
	switch info.Mode().Type() {
	case 0:
		return w.copyFile(name)
	case fs.ModeSymlink:
		return w.copySymlink(name, info)
	case fs.ModeSocket, fs.ModeNamedPipe: // applications recreate these
		return nil
	}
	return fmt.Errorf("cannot copy device file %s", name)
}

// unlink removes a destination entry that is about to be replaced.
func (w *walker) unlink(name string) error {
	w.touched[path.Dir(name)] = true
	return w.dst.Remove(name)
}

func (w *walker) copySymlink(name string, info fs.FileInfo) error {
	linkTarget, err := w.src.Readlink(name)
	if err != nil {
		return err
	}
	if current, err := w.dst.Readlink(name); err != nil || current != linkTarget {
		_ = w.unlink(name) // may not exist
		if err := w.dst.Symlink(linkTarget, name); err != nil {
			return err
		}
	}
	stat, _ := info.Sys().(*syscall.Stat_t)
	return w.dst.Lchown(name, int(stat.Uid), int(stat.Gid))
}

// copyFile copies a regular file unless it is unchanged since the previous pass.
func (w *walker) copyFile(name string) error {
	source, err := w.src.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(source.Fd()), &stat); err != nil {
		return err
	}
	if stat.Nlink > 1 {
		if earlier := w.links.Earlier(name, &stat); earlier != "" {
			_ = w.unlink(name) // may not exist
			return w.dst.Link(earlier, name)
		}
	}
	if old, known := w.prev[name]; known && unchanged(old, stat) {
		w.skipped++
		w.synced[name] = stat
		return nil
	}
	if old, err := w.dst.Lstat(name); err == nil && old.Sys().(*syscall.Stat_t).Nlink > 1 { // break the hard link so that the other names keep their content
		if err := w.unlink(name); err != nil {
			return err
		}
	}
	target, err := w.dst.OpenFile(name, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer target.Close()
	differs, err := w.copyContents(source, target, stat.Blocks*512 < stat.Size)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if differs {
		w.changed = append(w.changed, name)
	}
	if time.Unix(stat.Mtim.Unix()).Before(w.settledBefore) && time.Unix(stat.Ctim.Unix()).Before(w.settledBefore) {
		w.synced[name] = stat
	}
	return copyAttrs(source, target)
}

func unchanged(a, b unix.Stat_t) bool {
	return a.Ino == b.Ino && a.Dev == b.Dev && a.Size == b.Size && a.Mtim == b.Mtim && a.Ctim == b.Ctim && a.Nlink == b.Nlink
}

// copyContents rewrites the blocks of target that differ from source and reports whether anything
// changed. Sparse files keep their holes.
func (w *walker) copyContents(source, target *os.File, sparse bool) (differs bool, err error) {
	info, err := target.Stat()
	if err != nil {
		return false, err
	}
	have, want := w.have, w.want
	offset := int64(0)
	for {
		if err := w.ctx.Err(); err != nil {
			return differs, err
		}
		n, err := io.ReadFull(source, want)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return differs, err
		}
		got, _ := target.ReadAt(have[:n], offset) // an unreadable block is rewritten
		if got != n || !bytes.Equal(have[:n], want[:n]) {
			differs = true
			if sparse && offset >= info.Size() && len(bytes.TrimLeft(want[:n], "\x00")) == 0 {
				offset += int64(n) // the final Truncate sets the size
				continue
			}
			if _, err := target.WriteAt(want[:n], offset); err != nil {
				return differs, err
			}
		}
		if offset += int64(n); n < blockSize {
			return differs || info.Size() != offset, target.Truncate(offset)
		}
	}
}

// copyAttrs copies the owner, mode, extended attributes and timestamps of source to target.
func copyAttrs(source, target *os.File) error {
	var stat unix.Stat_t
	if err := unix.Fstat(int(source.Fd()), &stat); err != nil {
		return err
	}
	var current unix.Stat_t
	if err := unix.Fstat(int(target.Fd()), &current); err != nil {
		return err
	}
	if current.Uid != stat.Uid || current.Gid != stat.Gid {
		if err := target.Chown(int(stat.Uid), int(stat.Gid)); err != nil {
			return err
		}
	}
	if err := copyXattrs(tree.Opened(source), tree.Opened(target)); err != nil { // after chown, which clears file capabilities
		return err
	}
	if err := unix.Fchmod(int(target.Fd()), stat.Mode&0o7777); err != nil { // after chown, which clears the setuid and setgid bits
		return err
	}
	if current.Mtim == stat.Mtim {
		return nil
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", target.Fd()), []unix.Timespec{stat.Atim, stat.Mtim}, 0)
}

func copyXattrs(source, target tree.File) error {
	xattrs, err := source.Xattrs()
	if err != nil {
		return err
	}
	if err := target.PruneXattrs(xattrs); err != nil {
		return err
	}
	return target.SetXattrs(xattrs, tree.SkipUnsupported)
}
