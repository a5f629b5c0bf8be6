package volumesync

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// A receiver is a running Receive.
type receiver struct {
	store    *Store
	peer     *conversation
	volumes  []swarm.VolumeID
	progress *Progress
	space    spaceGuard
	buf      []byte

	journal journal     // its dir is empty until the first pass after a commit
	pass    *passWriter // nil between passes
	changed bool        // the journal contains a change
	growth  int64       // upper bound for the space that applying the journal takes
}

// Receive updates the copies of the volumes with what Send sends at the other end of conn. It
// closes conn.
func (s *Store) Receive(ctx context.Context, conn io.ReadWriteCloser, volumes []swarm.VolumeID, progress *Progress) error {
	defer conn.Close()
	ctx, release, err := s.claim(ctx, volumes, s.copyDir)
	if err != nil {
		return err
	}
	defer release()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	r := &receiver{
		store: s, peer: newConversation(conn, progress), volumes: volumes, progress: progress,
		space: spaceGuard{store: s}, buf: make([]byte, maxWriteSize),
	}
	defer r.abandon()
	if err = r.offer(ctx); err == nil {
		err = r.run(ctx)
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// abandon deletes the changes that were not committed.
func (r *receiver) abandon() {
	_ = r.endPass() // its files are about to be deleted
	if r.journal.dir != "" && !exists(filepath.Join(r.journal.dir, commitFile)) {
		_ = os.RemoveAll(r.journal.dir) // or else Open removes it
	}
}

// offer tells the source what this node has.
func (r *receiver) offer(ctx context.Context) error {
	var h hello
	if err := r.peer.hear(&h); err != nil {
		return err
	}
	if h.Version != protocolVersion || len(h.Stamps) != len(r.volumes) {
		return errors.New("the other node uses another sync protocol: run `gitswarm cluster upgrade`")
	}
	if err := r.store.finishJournals(ctx, r.volumes, r.progress); err != nil {
		return err
	}
	offers := make([]offer, len(r.volumes))
	for i, id := range r.volumes {
		st, err := r.store.readState(id)
		if err != nil {
			return err
		}
		if st.usable() && st.Stamp.UID != "" && st.Stamp.UID != h.Stamps[i].UID {
			// The volume was replaced, so this may be the only copy of its former data.
			if err := r.store.removeCopy(id, true); err != nil {
				return err
			}
		}
		if exists(r.store.treeDir(id)) {
			offers[i] = offer{Exists: true, Version: st.Version, Usable: st.usable(), Empty: st.Empty}
		}
	}
	return r.peer.say(offers)
}

func (r *receiver) run(ctx context.Context) error {
	for {
		var o op
		_, err := r.peer.in.read(&o)
		switch {
		case err != nil:
		case o.kind == opEnd:
			return nil
		case o.kind == opCommit:
			err = r.commit(ctx)
		case (o.kind == opPass || o.kind == opIndex) && uint64(o.offset) >= uint64(len(r.volumes)):
			err = errMalformed
		case o.kind == opPass:
			err = r.beginPass(r.volumes[o.offset], o.length)
		case o.kind == opIndex:
			err = r.sendIndex(ctx, r.volumes[o.offset])
		default:
			err = r.change(&o)
		}
		if err != nil {
			return err
		}
	}
}

func (r *receiver) beginPass(id swarm.VolumeID, size int64) (err error) {
	if err := r.endPass(); err != nil {
		return err
	}
	if r.journal.dir == "" {
		if r.journal.dir, err = r.store.tempDir(journalsDir); err != nil {
			return err
		}
	}
	if !exists(r.store.treeDir(id)) && !r.changed {
		if err := r.space.require(size); err != nil {
			return err
		}
	}
	r.pass, err = newPassWriter(r.journal.passDir(len(r.journal.Passes)))
	r.journal.Passes = append(r.journal.Passes, id)
	return err
}

func (r *receiver) endPass() error {
	if r.pass == nil {
		return nil
	}
	defer func() { r.pass = nil }()
	return r.pass.close()
}

func (r *receiver) change(o *op) error {
	if r.pass == nil {
		return errMalformed
	}
	if err := o.check(); err != nil {
		return err
	}
	var data []byte
	if o.kind == opWrite {
		data = r.buf[:o.length]
		if _, err := io.ReadFull(r.peer.in.Reader, data); err != nil {
			return err
		}
	}
	size := max(len(data), blockSize)
	if r.changed = true; o.kind == opMkdir || o.kind == opWrite && r.pass.staged == "" {
		r.growth += int64(size)
	}
	if err := r.space.spend(size); err != nil {
		return err
	}
	return r.pass.add(o, data)
}

func (r *receiver) commit(ctx context.Context) error {
	if err := r.peer.hear(&r.journal.States); err != nil {
		return err
	}
	if r.pass == nil || len(r.journal.States) != len(r.volumes) {
		return errMalformed
	}
	for i := range r.journal.States {
		r.journal.States[i].Volume, r.journal.States[i].Promoted = r.volumes[i], false
	}
	err := r.endPass()
	if err == nil && r.changed {
		err = cmp.Or(r.store.flush(), r.space.require(r.growth))
	}
	if err = cmp.Or(err, context.Cause(ctx)); err == nil {
		err = r.journal.commit()
	}
	if err == nil {
		err = r.store.finishJournals(ctx, r.volumes, r.progress)
	}
	if err != nil {
		return err
	}
	r.journal, r.changed, r.growth = journal{}, false, 0
	return r.peer.say(true)
}

// sendIndex reads a copy and sends its index.
func (r *receiver) sendIndex(ctx context.Context, id swarm.VolumeID) error {
	scratch, err := r.store.tempDir(scratchDir)
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	x, err := newIndex(scratch)
	if err != nil {
		return err
	}
	defer x.close()
	if err := withLowPriority(func() error { return r.fillIndex(ctx, x, r.store.treeDir(id)) }); err != nil {
		return fmt.Errorf("read the copy of volume %s: %w", id.Shown(), err)
	}
	for _, file := range []*os.File{x.entries.file, x.hashes} {
		size, err := file.Seek(0, io.SeekEnd)
		if err == nil {
			err = r.peer.say(size)
		}
		if err == nil {
			_, err = io.Copy(struct{ io.Writer }{r.peer.out.Writer}, io.NewSectionReader(file, 0, size))
		}
		if err != nil {
			return err
		}
	}
	return r.peer.pending.Flush()
}

func (r *receiver) fillIndex(ctx context.Context, x *index, dir string) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	scanned, err := scanner{ctx: ctx, known: x.entries.cursor(), foreign: true}.scan(root, x.dir)
	if err != nil {
		return err
	}
	defer scanned.discard()
	files := resolver{root: root}
	defer files.forget()
	d := differ{
		ctx: ctx, index: x, ops: &recordWriter{Writer: io.Discard}, space: &r.space,
		done: func(bytes int64) { r.progress.done.Add(bytes) },
		open: func(e *entry) (*os.File, error) {
			file, _, err := files.openRegular(e.path, unix.O_RDONLY|unix.O_NOATIME)
			return file, err
		},
	}
	return d.run(scanned)
}

// A passWriter stores the changes of one pass in a journal. A new file is built next to the
// operations, under the number of its opCreate, so that its contents are written only once.
type passWriter struct {
	dir   string
	file  *os.File
	buf   *bufio.Writer
	ops   recordWriter
	count int

	staged string   // path of the new file that is being received, if any
	data   *os.File // that file, if it is regular
}

func newPassWriter(dir string) (*passWriter, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, opsFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	buf := bufio.NewWriterSize(file, maxWriteSize)
	return &passWriter{dir: dir, file: file, buf: buf, ops: recordWriter{Writer: buf}}, nil
}

func (p *passWriter) close() error {
	err := errors.Join(p.buf.Flush(), p.file.Close())
	if p.data != nil {
		p.data.Close()
	}
	if err == nil && p.staged != "" {
		return errMalformed
	}
	if err == nil && p.count == 0 {
		return os.Remove(p.file.Name())
	}
	return err
}

func (p *passWriter) add(o *op, data []byte) error {
	if p.staged != "" {
		return p.build(o, data)
	}
	if o.kind == opCreate {
		if err := p.create(&o.entry); err != nil {
			return fmt.Errorf("create %.200s: %w", o.path, err)
		}
	}
	p.count++
	if _, err := p.ops.write(o); err != nil {
		return err
	}
	_, err := p.buf.Write(data)
	return err
}

func stagedPath(passDir string, number int) string {
	return filepath.Join(passDir, strconv.Itoa(number))
}

func (p *passWriter) create(e *entry) (err error) {
	p.staged = stagedPath(p.dir, p.count)
	switch e.kind() {
	case unix.S_IFREG:
		p.data, err = os.OpenFile(p.staged, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return err
	case unix.S_IFLNK:
		return unix.Symlink(e.target, p.staged)
	case unix.S_IFIFO, unix.S_IFCHR, unix.S_IFBLK:
		return unix.Mknod(p.staged, e.kind()|0o600, int(e.device))
	}
	return errMalformed
}

// build applies an operation to the new file.
func (p *passWriter) build(o *op, data []byte) (err error) {
	switch {
	case o.kind == opWrite && p.data != nil:
		_, err = p.data.WriteAt(data, o.offset)
		return err
	case o.kind != opAttrs:
		return errMalformed
	case p.data != nil:
		err = p.data.Close()
	}
	if err == nil {
		err = setAttrs(p.staged, &o.entry)
	}
	if p.staged, p.data = "", nil; err != nil {
		return fmt.Errorf("create %.200s: %w", o.path, err)
	}
	return nil
}
