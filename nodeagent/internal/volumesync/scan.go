package volumesync

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// Two changes to a file can get the same ctime if they are closer together than the granularity of
// the file system's timestamps.
const (
	timestampGranularity       = 50 * time.Millisecond // several kernel ticks
	coarseTimestampGranularity = 2 * time.Second       // if timestamps have no fraction
)

// A scanner lists a tree that may be changing. It reads no file contents.
type scanner struct {
	ctx     context.Context
	out     *listWriter
	known   *cursor // over an earlier list, to avoid rereading extended attributes
	foreign bool    // the tree is a copy, so its file IDs must match none of the source's
	inodes  []inodeRef
}

// scan lists the tree in root. If root is nil, the result is an empty directory.
func (s scanner) scan(root *os.File, scratch string) (_ *list, err error) {
	if s.out, err = newListWriter(scratch); err != nil {
		return nil, err
	}
	s.inodes = []inodeRef{}
	if root == nil {
		err = s.out.add(&entry{path: rootPath, mode: unix.S_IFDIR | 0o711, uid: uint32(os.Getuid()), gid: uint32(os.Getgid())})
	} else {
		err = s.visit(root, ".", rootPath, true)
	}
	s.out.list.setInodes(s.inodes)
	return s.out.finish(err)
}

// visit adds one name and everything below it. A name that disappears meanwhile is skipped.
func (s *scanner) visit(parent *os.File, name, path string, timesReliable bool) error {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	e, err := s.stat(parent, name, path)
	var dir *os.File
	if err == nil && e.isDir() {
		dir, err = openAt(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
	}
	switch {
	case vanished(err), err == nil && e.kind() == unix.S_IFSOCK: // whoever listens on a socket recreates it
		return nil
	case err != nil:
		return fmt.Errorf("read %.200s: %w", path, err)
	}
	e.settled = e.settled && timesReliable
	if dir == nil {
		s.inodes = append(s.inodes, inodeRef{e.id, s.out.size})
		return s.out.add(e)
	}
	defer dir.Close()
	if err := s.out.add(e); err != nil {
		return err
	}
	return s.visitChildren(dir, path)
}

func (s *scanner) visitChildren(dir *os.File, path string) error {
	names, err := dir.Readdirnames(-1)
	if err != nil && !vanished(err) {
		return fmt.Errorf("list %.200s: %w", path, err)
	}
	slices.Sort(names)
	reliable := tracksMappedWrites(dir)
	for _, name := range names {
		if err := s.visit(dir, name, path+"/"+name, reliable); err != nil {
			return err
		}
	}
	return nil
}

// tracksMappedWrites reports whether the file system updates ctime when a clean page is written
// through a memory mapping. File systems without writeback do not.
func tracksMappedWrites(dir *os.File) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(int(dir.Fd()), &fs) == nil && uint32(fs.Type) != unix.TMPFS_MAGIC && uint32(fs.Type) != unix.RAMFS_MAGIC
}

func (s *scanner) stat(parent *os.File, name, path string) (*entry, error) {
	if len(path) > maxPathLength {
		return nil, unix.ENAMETOOLONG
	}
	before := time.Now()
	var stat unix.Stat_t
	if err := unix.Fstatat(int(parent.Fd()), name, &stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	e := &entry{path: path, mode: stat.Mode, uid: stat.Uid, gid: stat.Gid}
	e.mtime.sec, e.mtime.nsec = stat.Mtim.Unix()
	e.ctime.sec, e.ctime.nsec = stat.Ctim.Unix()
	granularity := timestampGranularity
	if e.ctime.nsec == 0 {
		granularity = coarseTimestampGranularity
	}
	// A ctime far in the future means that the clock was set back. A later change alters it too.
	e.settled = before.Sub(e.ctime.time()).Abs() > granularity

	switch e.kind() {
	case unix.S_IFREG:
		e.size, e.onDisk = stat.Size, stat.Blocks*512
	case unix.S_IFCHR, unix.S_IFBLK:
		e.device = stat.Rdev
	case unix.S_IFLNK:
		var err error
		if e.target, err = os.Readlink(procPath(parent, name)); errors.Is(err, unix.EINVAL) {
			return nil, unix.ENOENT // it was replaced
		} else if err != nil {
			return nil, err
		}
	}
	e.id = identify(&stat, e, s.foreign)
	return e, s.readXattrs(parent, name, e)
}

func identify(stat *unix.Stat_t, e *entry, foreign bool) fileID {
	var buf [32]byte
	fixed := buf[:0]
	for _, n := range []uint64{stat.Dev, uint64(stat.Mode & unix.S_IFMT), e.device} {
		fixed = binary.LittleEndian.AppendUint64(fixed, n)
	}
	hash := fnv.New64a()
	hash.Write(append(fixed, e.target...))
	id := fileID{inode: stat.Ino, class: hash.Sum64() &^ 1}
	if foreign {
		id.class |= 1
	}
	return id
}

func (s *scanner) readXattrs(parent *os.File, name string, e *entry) error {
	for s.known.entry != nil && comparePaths(s.known.entry.path, e.path) < 0 {
		s.known.next()
	}
	if e.unchangedSince(s.known.entry) {
		e.xattrs = s.known.entry.xattrs
		return nil
	}
	path := procPath(parent, name)
	if size, err := unix.Llistxattr(path, nil); size == 0 && err == nil { // saves allocating buffers
		return nil
	}
	var err error
	e.xattrs, err = tree.Path(path).Xattrs()
	return err
}
