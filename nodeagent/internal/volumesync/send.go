package volumesync

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxLivePasses = 3 // that try to catch up before containers are frozen
	maxReaders    = 8 // goroutines that read a file while a service is waiting
)

// Source is the sending side of a sync. All fields are required.
type Source struct {
	swarm.VolumeSync
	Progress *Progress

	// Now returns the time that is recorded in the copies.
	Now func() time.Time
	// Stamps returns the stamp of each volume, or an error if a volume must not be copied.
	Stamps func() ([]swarm.VolumeStamp, error)
	// Unused returns an error if a live container mounts one of the volumes.
	Unused func(context.Context) error
	// WhileFrozen calls capture while nothing writes to the volumes, and returns the length of the
	// pause.
	WhileFrozen func(ctx context.Context, capture func(context.Context) error) (time.Duration, error)
}

// A sender is a running Send.
type sender struct {
	Source
	store   *Store
	peer    *conversation
	scratch string
	space   spaceGuard
	stamps  []swarm.VolumeStamp
	volumes []*sourceVolume
	usable  bool // the destination has a usable copy, which only a consistent one may replace
	result  swarm.SyncResult
}

// A sourceVolume is one volume of a sender.
type sourceVolume struct {
	id      swarm.VolumeID
	tree    resolver // its root is nil if the volume was never created
	index   *index
	scanned *list // by the latest scan
}

// Send updates the copies that Receive manages at the other end of conn. It closes conn.
func (s *Store) Send(ctx context.Context, conn io.ReadWriteCloser, source Source) (swarm.SyncResult, error) {
	defer conn.Close()
	ctx, release, err := s.claim(ctx, source.Volumes, func(id swarm.VolumeID) string { return s.indexDir(id, source.To) })
	if err != nil {
		return swarm.SyncResult{}, err
	}
	defer release()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	sn := &sender{Source: source, store: s, peer: newConversation(conn, source.Progress), space: spaceGuard{store: s}}
	defer sn.close()
	if err = sn.open(); err == nil {
		err = sn.run(ctx)
	}
	if err != nil {
		return swarm.SyncResult{}, cmp.Or(context.Cause(ctx), err)
	}
	_ = sn.peer.send(&op{kind: opEnd}) // the copies are complete already
	sn.result.Sent = source.Progress.sent.Load()
	return sn.result, nil
}

func (s *sender) close() {
	for _, v := range s.volumes {
		v.scanned.discard()
		v.tree.forget()
		if v.tree.root != nil {
			v.tree.root.Close()
		}
		if v.index != nil {
			v.index.close()
		}
	}
	_ = os.RemoveAll(s.scratch) // or else Open removes it
}

// open finds out what the destination has.
func (s *sender) open() (err error) {
	if s.stamps, err = s.Stamps(); err != nil {
		return err
	}
	if s.scratch, err = s.store.tempDir(scratchDir); err != nil {
		return err
	}
	if err := s.peer.say(hello{Version: protocolVersion, Stamps: s.stamps}); err != nil {
		return err
	}
	var offers []offer
	if err := s.peer.hear(&offers); err != nil {
		return err
	}
	if len(offers) != len(s.Volumes) {
		return errMalformed
	}
	for i, id := range s.Volumes {
		s.volumes = append(s.volumes, &sourceVolume{id: id})
		s.usable = s.usable || offers[i].Usable
		if err := s.openVolume(i, offers[i]); err != nil {
			return fmt.Errorf("volume %s: %w", id.Shown(), err)
		}
	}
	return nil
}

func (s *sender) openVolume(i int, has offer) error {
	v := s.volumes[i]
	path, err := s.store.volumes.VolumePath(v.id)
	if err != nil {
		return err
	}
	// A volume that was never used can be moved, but must not replace a copy or pass for one.
	v.tree.root, err = os.Open(path)
	if err != nil && (!errors.Is(err, os.ErrNotExist) || s.Mode == swarm.SyncConsistent || has.Usable && !has.Empty) {
		return err
	}
	dir := s.store.indexDir(v.id, s.To)
	switch v.index, err = openIndex(dir, has.Version); {
	case err != nil || v.index != nil:
	case has.Exists:
		v.index, err = s.fetchIndex(i, dir)
	default:
		v.index, err = newIndex(dir)
	}
	return err
}

// fetchIndex has the destination read its copy.
func (s *sender) fetchIndex(i int, dir string) (*index, error) {
	if err := s.peer.send(&op{kind: opIndex, span: span{offset: int64(i)}}); err != nil {
		return nil, err
	}
	entries, err := s.fetchFile(dir)
	if err != nil {
		return nil, err
	}
	hashes, err := s.fetchFile(dir)
	if err != nil {
		entries.Close()
		return nil, err
	}
	return loadIndex(dir, &list{file: entries}, hashes)
}

func (s *sender) fetchFile(dir string) (*os.File, error) {
	var size int64
	if err := s.peer.hear(&size); err != nil {
		return nil, err
	}
	if err := s.space.require(size); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(dir, "fetched-")
	if err != nil {
		return nil, err
	}
	if _, err := io.CopyN(file, s.peer.in.Reader, size); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

func (s *sender) run(ctx context.Context) error {
	switch {
	case s.Mode == swarm.SyncFinal:
		return s.sendFinal(ctx)
	case s.Mode == swarm.SyncLive && !s.usable:
		if err := s.scan(ctx); err != nil {
			return err
		}
		return s.sendLive(ctx)
	case s.Mode != swarm.SyncLive && s.Mode != swarm.SyncConsistent:
		return fmt.Errorf("unknown sync mode %q: run `gitswarm cluster upgrade`", s.Mode)
	}
	return s.sendConsistent(ctx)
}

func (s *sender) sendConsistent(ctx context.Context) error {
	began := s.Now()
	err := s.scan(ctx)
	if err != nil {
		return err
	}
	if s.idle(ctx) {
		s.result.Taken = began
		err = s.pass(ctx, &s.peer.out, background, (*sourceVolume).openUnchanged) // it opens nothing
	} else if err = s.catchUp(ctx); err == nil {
		err = s.sendFrozen(ctx)
	}
	if err != nil {
		return err
	}
	return s.commit()
}

// idle reports whether the last scan found every file and directory untouched since it was copied.
// The copies then show the volumes as they were when the scan began, without a pause.
func (s *sender) idle(ctx context.Context) bool {
	changed := errors.New("changed")
	return !slices.ContainsFunc(s.volumes, func(v *sourceVolume) bool {
		return compare(ctx, v.index.entries, v.scanned, func(m match) error {
			if m.now == nil || m.old == nil || m.now.id != m.old.id || m.aliasOf == "" && !m.now.unchangedSince(m.old) {
				return changed
			}
			return nil
		}) != nil
	})
}

func (s *sender) sendFinal(ctx context.Context) error {
	err := s.Unused(ctx)
	if err == nil {
		s.result.Taken = s.Now()
		err = s.scan(ctx)
	}
	if err == nil {
		err = s.pass(ctx, &s.peer.out, urgent, (*sourceVolume).openUnchanged)
	}
	if err == nil {
		err = s.Unused(ctx)
	}
	if err == nil {
		err = s.commit()
	}
	return err
}

// catchUp copies while the containers run, starting from the last scan, until little is left to do
// during the pause. It sets Snapshot in the result if that is the quickest way to capture the rest.
func (s *sender) catchUp(ctx context.Context) error {
	reflinks := s.canClone()
	for pass, caughtUp := 1, false; reflinks || !caughtUp; pass++ {
		began := time.Now()
		if pass > 1 {
			if err := s.scan(ctx); err != nil {
				return err
			}
		}
		// A first copy takes long, and a snapshot would use space all that time.
		if s.result.Snapshot = reflinks && (s.usable || pass > 1) && s.cloningIsCheap(ctx); s.result.Snapshot || caughtUp {
			break
		}
		if err := s.sendLive(ctx); err != nil {
			return err
		}
		caughtUp = pass == maxLivePasses || time.Since(began) < cmp.Or(s.MaxPause, swarm.DefaultMaxPause)/4
	}
	return nil
}

// sendLive sends the changes that the last scan found, while the files may still be changing. If
// there is no usable copy to protect, it commits them, so that a later failure does not lose them.
func (s *sender) sendLive(ctx context.Context) error {
	flushed := make(map[uint64]bool) // by device
	err := withLowPriority(func() error {
		return s.pass(ctx, &s.peer.out, background, func(v *sourceVolume, e *entry) (*os.File, error) {
			file, device, err := v.open(e)
			if file != nil && !flushed[device] {
				flushed[device] = true
				if err := s.store.disk.flush(file); err != nil {
					file.Close()
					return nil, err
				}
			}
			return file, err
		})
	})
	if err != nil || s.usable {
		return err
	}
	return s.commit()
}

func (s *sender) scan(ctx context.Context) (err error) {
	for _, v := range s.volumes {
		v.scanned.discard()
		v.tree.forget()
		if v.scanned, err = (scanner{ctx: ctx, known: v.index.entries.cursor()}).scan(v.tree.root, s.scratch); err != nil {
			return fmt.Errorf("volume %s: %w", v.id.Shown(), err)
		}
	}
	return nil
}

// passKind says whether a service is waiting for a pass.
type passKind bool

const (
	urgent     passKind = true  // uses several CPUs, and reads files without flushing them
	background passKind = false // must be given flushed files; see differ
)

// pass writes the changes that the last scan found.
func (s *sender) pass(ctx context.Context, to *recordWriter, kind passKind, open func(*sourceVolume, *entry) (*os.File, error)) error {
	done := int64(0)
	progress := func(bytes int64) {
		done += bytes
		s.Progress.done.Store(max(done, s.Progress.done.Load()))
	}
	for i, v := range s.volumes {
		if _, err := to.write(&op{kind: opPass, span: span{int64(i), v.scanned.onDisk}}); err != nil {
			return err
		}
		d := differ{
			ctx: ctx, index: v.index, ops: to, space: &s.space, done: progress,
			flushed: kind == background, open: func(e *entry) (*os.File, error) { return open(v, e) },
		}
		if kind == urgent {
			d.helpers = min(runtime.GOMAXPROCS(0), maxReaders) - 1
		}
		if err := d.run(v.scanned); err != nil {
			return fmt.Errorf("volume %s: %w", v.id.Shown(), err)
		}
	}
	return nil
}

// open opens a scanned file and returns its device. The file is nil if it is no longer at its path.
func (v *sourceVolume) open(e *entry) (*os.File, uint64, error) {
	file, stat, err := v.tree.openRegular(e.path, unix.O_RDONLY|unix.O_NOATIME)
	switch {
	case vanished(err):
		return nil, 0, nil
	case err != nil:
		return nil, 0, err
	case identify(stat, e, false) != e.id:
		return nil, 0, file.Close()
	}
	return file, stat.Dev, nil
}

// openUnchanged opens a scanned file in a volume that is supposed to have no writers.
func (v *sourceVolume) openUnchanged(e *entry) (*os.File, error) {
	file, _, err := v.open(e)
	if file == nil && err == nil {
		err = errors.New("a process outside the volume's containers removed the file")
	}
	return file, err
}

// commit has the destination apply the passes so far. The copies are usable if Taken is set.
func (s *sender) commit() error {
	if err := s.checkSameVolumes(); err != nil {
		return err
	}
	var states []state
	s.result.Size = 0
	for i, v := range s.volumes {
		st := state{Version: rand.Text(), StandbyInfo: swarm.StandbyInfo{
			Volume: v.id, From: s.From, Stamp: s.stamps[i], Taken: s.result.Taken,
			Size: v.index.entries.onDisk, Final: s.Mode == swarm.SyncFinal,
		}, Empty: v.tree.root == nil}
		if !st.Final { // the service is waiting
			if err := v.index.compact(); err != nil {
				return err
			}
		}
		if err := v.index.save(st.Version); err != nil {
			return err
		}
		states, s.result.Size = append(states, st), s.result.Size+st.Size
	}
	if _, err := s.peer.out.write(&op{kind: opCommit}); err != nil {
		return err
	}
	if err := s.peer.say(states); err != nil {
		return err
	}
	return s.peer.hear(new(bool))
}

// checkSameVolumes returns an error if a volume was removed or restored during the sync.
func (s *sender) checkSameVolumes() error {
	stamps, err := s.Stamps()
	if err != nil {
		return err
	}
	for i, v := range s.volumes {
		path, _ := s.store.volumes.VolumePath(v.id) // openVolume has checked the ID
		now, err := os.Stat(path)
		same := v.tree.root == nil && (err != nil || s.result.Taken.IsZero())
		if v.tree.root != nil && err == nil {
			opened, err := v.tree.root.Stat()
			same = err == nil && os.SameFile(now, opened)
		}
		if !same || stamps[i].UID != s.stamps[i].UID || stamps[i].Generation != s.stamps[i].Generation {
			return fmt.Errorf("volume %s was replaced during the sync", v.id.Shown())
		}
	}
	return nil
}
