package volumesync

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	commitFile = "commit.json" // in a journal: it is complete and must be applied
	opsFile    = "ops"         // in a pass: removed once the pass is applied
	heldFile   = "held"        // in a pass: the files to be moved have a name in the pass's directory
)

// A journal holds the changes of one commit, with a directory for each pass. Applying it can be
// interrupted at any point and repeated.
type journal struct {
	dir    string
	Passes []swarm.VolumeID // the volume that each pass changes
	States []state          // of the copies after all passes
}

func (j journal) passDir(i int) string { return filepath.Join(j.dir, strconv.Itoa(i)) }

func (j journal) touches(volumes []swarm.VolumeID) bool {
	return slices.ContainsFunc(j.States, func(st state) bool { return slices.Contains(volumes, st.Volume) })
}

func (j journal) commit() error { return writeJSON(filepath.Join(j.dir, commitFile), j) }

func (j journal) remove() error {
	if err := removeDurably(filepath.Join(j.dir, commitFile)); err != nil {
		return err
	}
	return os.RemoveAll(j.dir)
}

// committedJournals returns the journals that have yet to be applied. No two share a volume.
func (s *Store) committedJournals() (journals []journal, err error) {
	dirs, err := os.ReadDir(filepath.Join(s.dir, journalsDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, dir := range dirs {
		j := journal{dir: filepath.Join(s.dir, journalsDir, dir.Name())}
		data, err := os.ReadFile(filepath.Join(j.dir, commitFile))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err := cmp.Or(err, json.Unmarshal(data, &j)); err != nil {
			return nil, fmt.Errorf("read journal %s: %w", j.dir, err)
		}
		journals = append(journals, j)
	}
	return journals, nil
}

// withJournals calls a function for each committed journal that touches the volumes.
func (s *Store) withJournals(volumes []swarm.VolumeID, use func(journal) error) error {
	journals, err := s.committedJournals()
	for _, j := range journals {
		if err != nil || !j.touches(volumes) {
			continue
		}
		s.journals.Lock(j.dir)
		if exists(filepath.Join(j.dir, commitFile)) { // an operation on another of its volumes may have finished it
			err = use(j)
		}
		_ = s.journals.Unlock(j.dir) // fails only for a name that is not locked
	}
	return err
}

// finishJournals applies the committed journals that touch the volumes.
func (s *Store) finishJournals(ctx context.Context, volumes []swarm.VolumeID, progress *Progress) error {
	return s.withJournals(volumes, func(j journal) error {
		err := s.apply(ctx, j, progress)
		if err == nil || ctx.Err() != nil || transient(err) {
			return err
		}
		return errors.Join(fmt.Errorf("the standby copy is damaged, and the next sync will repair it: %w", err), s.invalidate(j))
	})
}

func transient(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EIO, unix.EROFS, unix.ENOMEM, unix.EMFILE, unix.ENFILE, unix.EINTR}, errno)
}

// invalidate gives up on a journal and marks its copies as unusable.
func (s *Store) invalidate(j journal) error {
	for _, st := range j.States {
		if err := removeDurably(s.statePath(st.Volume)); err != nil {
			return err
		}
	}
	return j.remove()
}

func (s *Store) apply(ctx context.Context, j journal, progress *Progress) error {
	for i, id := range j.Passes {
		if !exists(filepath.Join(j.passDir(i), opsFile)) {
			continue
		}
		a := applier{ctx: ctx, store: s, dir: j.passDir(i), progress: progress}
		if err := a.run(s.treeDir(id)); err != nil {
			return fmt.Errorf("update the copy of volume %s: %w", id.Shown(), err)
		}
	}
	for _, st := range j.States {
		if err := writeJSON(s.statePath(st.Volume), st); err != nil {
			return err
		}
	}
	return j.remove()
}

// An applier applies one pass. Each operation states the final condition of a name, and no name
// has two, so the pass can be repeated from its start.
type applier struct {
	ctx      context.Context
	store    *Store
	dir      string
	progress *Progress
	tree     resolver
	file     *os.File // selected by opOpen
}

func (a *applier) run(treeDir string) (err error) {
	if err := os.MkdirAll(treeDir, 0o700); err != nil {
		return err
	}
	if a.tree.root, err = os.Open(treeDir); err != nil {
		return err
	}
	defer a.tree.root.Close()
	defer a.tree.forget()
	defer a.closeFile() //nolint:errcheck // only after another error
	if err := a.holdMovedFiles(); err != nil {
		return err
	}
	if err := cmp.Or(a.each(a.apply), a.closeFile()); err != nil {
		return err
	}
	if err := a.store.flush(); err != nil {
		return err
	}
	return removeDurably(filepath.Join(a.dir, opsFile))
}

// each visits the operations of the pass.
func (a *applier) each(visit func(number int, o *op, data []byte) error) error {
	file, err := os.Open(filepath.Join(a.dir, opsFile))
	if err != nil {
		return err
	}
	defer file.Close()
	ops, buf := recordReader{Reader: bufio.NewReaderSize(file, maxWriteSize)}, make([]byte, maxWriteSize)
	for number := 0; a.ctx.Err() == nil; number++ {
		var o op
		if _, err := ops.read(&o); errors.Is(err, io.EOF) {
			return nil
		} else if err := cmp.Or(err, o.check()); err != nil {
			return err
		}
		var data []byte
		if o.kind == opWrite {
			data = buf[:o.length]
		}
		if _, err := io.ReadFull(ops.Reader, data); err != nil {
			return err
		}
		if err := visit(number, &o, data); err != nil {
			return fmt.Errorf("%.200s: %w", cmp.Or(o.path, "write"), err)
		}
		a.progress.done.Add(int64(max(len(data), 1)))
	}
	return context.Cause(a.ctx)
}

// holdMovedFiles gives each file that is moved a name in the pass's directory, before any name in
// the copy changes. From then on, moving a file is the same as placing a new one.
func (a *applier) holdMovedFiles() error {
	if exists(filepath.Join(a.dir, heldFile)) {
		return nil
	}
	held := false
	err := a.each(func(number int, o *op, _ []byte) error {
		if o.kind != opMove {
			return nil
		}
		held = true
		return a.hold(o.from, stagedPath(a.dir, number))
	})
	if err != nil || !held {
		return err
	}
	if err := a.store.flush(); err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(a.dir, heldFile), nil)
}

func (a *applier) hold(path, staged string) error {
	dir, name, err := a.tree.parent(path)
	if err == nil {
		err = unix.Linkat(int(dir.Fd()), name, unix.AT_FDCWD, staged, 0)
	}
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

func (a *applier) apply(number int, o *op, data []byte) (err error) {
	switch {
	case (o.kind == opWrite || o.kind == opPunch) && a.file == nil:
		return errMalformed
	case o.kind == opWrite:
		_, err = a.file.WriteAt(data, o.offset)
		return err
	case o.kind == opPunch:
		return punchHole(a.file, o.span)
	}
	if err := a.closeFile(); err != nil {
		return err
	}
	switch o.kind {
	case opOpen:
		a.file, _, err = a.tree.openRegular(o.path, unix.O_WRONLY)
		return err
	case opLink:
		if err := a.hold(o.from, stagedPath(a.dir, number)); err != nil {
			return err
		}
	}
	dir, name, err := a.tree.parent(o.path)
	if err != nil {
		return err
	}
	switch path := procPath(dir, name); o.kind {
	case opRemove:
		return os.RemoveAll(path)
	case opMkdir:
		return makeDir(path)
	case opAttrs:
		return setAttrs(path, &o.entry)
	default:
		return place(stagedPath(a.dir, number), path)
	}
}

func (a *applier) closeFile() error {
	if a.file == nil {
		return nil
	}
	defer func() { a.file = nil }()
	return a.file.Close()
}

// place renames a staged file to path, unless an earlier attempt has done so.
func place(staged, path string) error {
	if !exists(staged) {
		_, err := os.Lstat(path)
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return unix.Rename(staged, path)
}

func makeDir(path string) error {
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		return nil
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return os.Mkdir(path, 0o700)
}

// setAttrs applies the size and attributes of e to a path that no other process can change.
func setAttrs(path string, e *entry) error {
	var stat unix.Stat_t
	if err := unix.Lstat(path, &stat); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != e.kind() { // some calls below would follow a symbolic link
		return errors.New("the file has the wrong type")
	}
	if e.regular() && stat.Size != e.size {
		if err := unix.Truncate(path, e.size); err != nil {
			return err
		}
	}
	if size, err := unix.Llistxattr(path, nil); size > 0 && err == nil {
		if err := tree.Path(path).PruneXattrs(e.xattrs); err != nil {
			return err
		}
	}
	mtime, err := unix.TimeToTimespec(e.mtime.time())
	if err != nil {
		return err
	}
	return tree.SetAttrs(path, tree.Attrs{
		UID: int(e.uid), GID: int(e.gid), Mode: e.mode, Symlink: e.kind() == unix.S_IFLNK,
		Atime: mtime, Mtime: mtime, Xattrs: e.xattrs,
	})
}

func punchHole(file *os.File, hole span) error {
	err := unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, hole.offset, hole.length)
	if !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	zeros := make([]byte, maxWriteSize)
	for at, end := hole.offset, min(hole.offset+hole.length, size); at < end && err == nil; at += maxWriteSize {
		_, err = file.WriteAt(zeros[:min(end-at, maxWriteSize)], at)
	}
	return err
}

// writeJSON atomically replaces a file.
func writeJSON(path string, value any) error {
	return atomicfile.WriteJSON(path, value, atomicfile.Options{})
}

// removeDurably removes a file, if it exists, so that a power failure cannot bring it back.
func removeDurably(path string) error {
	if err := os.Remove(path); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return atomicfile.SyncFolder(filepath.Dir(path))
}
