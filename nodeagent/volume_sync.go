package nodeagent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/peerconn"
	"github.com/gitswarm/gitswarm/nodeagent/internal/volumesync"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	syncProgressInterval = time.Second // the leader also takes these frames as heartbeats
	indexPruneInterval   = time.Hour

	// How long a source waits for a direct connection before it sends through the managers. The wait
	// is shorter if that was necessary last time, because a service may be stopped meanwhile.
	directTimeout      = 3 * time.Second
	directRetryTimeout = 500 * time.Millisecond
)

// volumeSyncs is the agent's state for standby copies.
type volumeSyncs struct {
	once     sync.Once
	store    *volumesync.Store // nil if the runtime does not support standby copies
	listener peerconn.Listener
	sending  atomic.Int32 // syncs from this node that are running
	relayed  sync.Map     // swarm.NodeID → bool: the last sync to that node found no direct connection
}

func (a *Agent) standbyStore() *volumesync.Store {
	a.syncs.once.Do(func() {
		if a.runtime.copies == nil {
			return
		}
		var err error
		if a.syncs.store, err = volumesync.Open(a.runtime.copies.StandbyDir(), a.runtime.copies); err != nil {
			a.log.Warn("failed to remove the files of an interrupted volume sync", "err", err)
		}
	})
	return a.syncs.store
}

// runStandbyCleanup frees the space that past syncs still use.
func (a *Agent) runStandbyCleanup(ctx context.Context) error {
	for store := a.standbyStore(); store != nil; {
		if err := store.PruneIndexes(time.Now()); err != nil {
			a.log.Warn("failed to remove unused sync indexes", "err", err)
		}
		if err := sleep.For(ctx, indexPruneInterval); err != nil {
			return err
		}
	}
	return nil
}

// serveSync returns as soon as ctx is done. The work may be flushing a disk, and the agent must not
// wait for that before it connects to another manager.
func (a *Agent) serveSync(ctx context.Context, up wire.Attached, request swarm.SyncRequest, frames <-chan wire.DownFrame) error {
	manager := &syncStream{up: up, frames: frames}
	defer manager.close()
	done := make(chan error, 1)
	a.working.Go(func() { done <- a.answerSync(ctx, manager, request) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *Agent) answerSync(ctx context.Context, manager *syncStream, request swarm.SyncRequest) error {
	store := a.standbyStore()
	if store == nil {
		return errUnsupported
	}
	var response swarm.SyncFrame
	var err error
	switch volumes := request.Sync.Volumes; request.Action {
	case swarm.StandbySend, swarm.StandbyReceive:
		response.Result, err = a.runSync(ctx, manager, request)
	case swarm.StandbyInspect:
		response.Copies, err = store.Inspect(volumes)
	case swarm.StandbyPromote:
		response.Copies, err = store.Promote(ctx, volumes, request.NotBefore)
		poke(a.stamps.changed)
	case swarm.StandbyRemove:
		err = store.Remove(ctx, volumes, false)
	case swarm.StandbyRetire:
		err = store.Remove(ctx, volumes, true)
	default:
		err = fmt.Errorf("unknown standby action %q: run `gitswarm cluster upgrade`", request.Action)
	}
	if err != nil {
		response = swarm.SyncFrame{Error: classifySyncError(err, request.Sync)}
	}
	return manager.send(response)
}

func classifySyncError(err error, sync swarm.VolumeSync) *swarm.SyncError {
	failure := &swarm.SyncError{Message: err.Error()}
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		failure.Failure = swarm.SyncNoSpace
	case errors.Is(err, volumesync.ErrNoCopy):
		failure.Failure = swarm.SyncNoCopy
	case errors.Is(err, volumesync.ErrDisconnected):
		failure.Failure = swarm.SyncDisconnected
	case errors.Is(err, runtime.ErrPauseTooLong):
		failure.Failure = swarm.SyncPauseTooLong
		failure.Message = fmt.Sprintf("capturing the changes needs a pause of more than %s: raise standby.max_pause",
			cmp.Or(sync.MaxPause, swarm.DefaultMaxPause))
	}
	return failure
}

// runSync is one side of a sync.
func (a *Agent) runSync(ctx context.Context, manager *syncStream, request swarm.SyncRequest) (*swarm.SyncResult, error) {
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer cancel()

	var progress volumesync.Progress
	conn, relayed, err := a.connectPeer(ctx, manager, request)
	if err != nil {
		return nil, err
	}
	reporter.Go(func() {
		for sleep.For(ctx, syncProgressInterval) == nil {
			_ = manager.send(swarm.SyncFrame{Progress: new(progress.Get())}) // ctx is canceled if the manager disconnects
		}
	})
	if request.Action == swarm.StandbyReceive {
		return new(swarm.SyncResult), a.syncs.store.Receive(ctx, conn, request.Sync.Volumes, &progress)
	}
	a.syncs.sending.Add(1)
	defer a.syncs.sending.Add(-1)
	source := a.syncSource(request.Sync)
	source.Progress, source.Now = &progress, func() time.Time { return request.Now.Add(time.Since(began)) }
	result, err := a.syncs.store.Send(ctx, conn, source)
	result.Relayed = relayed
	return &result, err
}

func (a *Agent) syncSource(sync swarm.VolumeSync) volumesync.Source {
	return volumesync.Source{
		VolumeSync: sync,
		Stamps:     func() ([]swarm.VolumeStamp, error) { return a.sourceStamps(sync.Volumes) },
		Unused: func(ctx context.Context) error {
			for _, id := range sync.Volumes {
				if err := a.runtime.copies.CheckUnused(ctx, id); err != nil {
					return fmt.Errorf("volume %s: %w", id.Shown(), err)
				}
			}
			return nil
		},
		WhileFrozen: func(ctx context.Context, capture func(context.Context) error) (time.Duration, error) {
			readers := a.readersOf(sync.Volumes)
			readOnly := func(id swarm.TaskID) bool { return readers[id] }
			return a.runtime.copies.WhileFrozen(ctx, sync.Volumes, readOnly, cmp.Or(sync.MaxPause, swarm.DefaultMaxPause), capture)
		},
	}
}

// sourceStamps returns the stamps of volumes, unless one holds other data than the cluster expects.
// Such data must not replace a good copy.
func (a *Agent) sourceStamps(volumes []swarm.VolumeID) (stamps []swarm.VolumeStamp, err error) {
	for _, id := range volumes {
		want, disk, exists, err := a.inspectVolume(id)
		if want.ID == "" {
			// A new stamp is not assigned during a file backup. A copy without one could not be promoted.
			disk, exists, err = a.runtime.copies.StampVolume(swarm.AssignedVolume{ID: id}) // only reads
			if err == nil && disk.Stamp.UID == "" {
				return nil, fmt.Errorf("volume %s has no identity yet", id.Shown())
			}
		}
		if err != nil && !exists { // a full disk prevents stamping, but the data is correct
			return nil, err
		}
		if fault := want.Check(disk, exists); fault != "" {
			return nil, fmt.Errorf("volume %s %s", id.Shown(), fault.Describe())
		}
		stamps = append(stamps, disk.Stamp)
	}
	return stamps, nil
}

// readersOf returns the tasks that are known not to write to the volumes.
func (a *Agent) readersOf(volumes []swarm.VolumeID) map[swarm.TaskID]bool {
	readers := make(map[swarm.TaskID]bool)
	for _, w := range a.everyone() {
		w.mu.Lock()
		readers[w.id] = w.spec != nil && !slices.ContainsFunc(w.spec.Mounts, func(m swarm.Mount) bool {
			if m.Kind == swarm.MountBind {
				return !m.ReadOnly && slices.ContainsFunc(volumes, hostdir.IsVolume)
			}
			return m.Kind == swarm.MountVolume && !m.ReadOnly && slices.Contains(volumes, swarm.NewVolumeID(w.id.VolumeStack(w.task.Service), m.Source))
		})
		w.mu.Unlock()
	}
	return readers
}

// connectPeer returns a connection to the other node of a sync, through the managers if there is no
// direct one. The source decides which.
func (a *Agent) connectPeer(ctx context.Context, manager *syncStream, request swarm.SyncRequest) (conn io.ReadWriteCloser, relayed bool, err error) {
	if request.Action != swarm.StandbySend {
		return a.meetPeer(ctx, manager, request.Sync.From, request.Ticket, 0)
	}
	timeout := directTimeout
	if last, _ := a.syncs.relayed.Load(request.Sync.To); last == true {
		timeout = directRetryTimeout
	}
	if conn, relayed, err = a.meetPeer(ctx, manager, request.Sync.To, request.Ticket, timeout); err == nil {
		a.syncs.relayed.Store(request.Sync.To, relayed)
	}
	return conn, relayed, err
}

// meetPeer connects to the holder of the same ticket. Exactly one of the two nodes passes a timeout,
// after which it uses the managers as a relay. That node must write first.
func (a *Agent) meetPeer(ctx context.Context, manager *syncStream, peer swarm.NodeID, ticket string,
	timeout time.Duration,
) (conn io.ReadWriteCloser, relayed bool, err error) {
	var meeting *peerconn.Meeting
	var greeting swarm.SyncFrame
	if a.config.Direct != nil {
		meeting = a.syncs.listener.Meet(ctx, ticket, a.config.Direct(peer), timeout > 0)
		greeting.Port = meeting.Port
	}
	if err := manager.send(greeting); err != nil {
		return nil, false, err
	}
	introduction, ok := <-manager.frames
	if !ok || introduction.Sync == nil {
		return nil, false, io.ErrUnexpectedEOF
	}

	waiting, giveUp := context.WithCancel(ctx)
	defer giveUp()
	relay := manager.relay(giveUp)
	if meeting == nil {
		return relay, true, nil
	}
	if timeout > 0 {
		defer time.AfterFunc(timeout, giveUp).Stop()
	}
	if direct := meeting.Await(introduction.Sync.Dial, waiting.Done()); direct != nil {
		relay.Close()
		return direct, false, nil
	}
	return relay, true, nil
}

// syncStream is the stream to the manager that requested a sync.
type syncStream struct {
	mu     sync.Mutex    // held while sending
	up     wire.Attached // nil after close
	frames <-chan wire.DownFrame
}

func (s *syncStream) send(frame swarm.SyncFrame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.up == nil {
		return io.ErrClosedPipe
	}
	return s.up.Send(&wire.UpFrame{Sync: &frame})
}

func (s *syncStream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.up = nil
}

// relay returns a connection to the other node that goes through the manager. It calls used when
// data arrives.
func (s *syncStream) relay(used func()) io.ReadWriteCloser {
	r, w := io.Pipe()
	go func() { // ends with the stream
		defer w.Close()
		for frame := range s.frames {
			if frame.Sync != nil && len(frame.Sync.Data) > 0 {
				used()
				_, _ = w.Write(frame.Sync.Data) // fails once the connection is closed
			}
		}
	}()
	return relayConn{r, s}
}

type relayConn struct {
	*io.PipeReader
	stream *syncStream
}

// Write sends p as one frame.
func (c relayConn) Write(p []byte) (int, error) {
	if err := c.stream.send(swarm.SyncFrame{Data: bytes.Clone(p)}); err != nil {
		return 0, err
	}
	return len(p), nil
}
