package dispatcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	syncSilenceTimeout = 30 * time.Second // nodes send a frame every second during a sync
	syncStallTimeout   = 15 * time.Minute // without progress; flushing a slow disk can take minutes
	syncCauseTimeout   = 2 * time.Second  // for the other node to say why it disconnected
)

// SyncVolumes updates the standby copies of some volumes on another node. The nodes exchange the
// data directly if they can, and otherwise through this manager. The progress callback may be nil.
// Some errors wrap a *swarm.SyncError.
func (s *streams) SyncVolumes(ctx context.Context, sync swarm.VolumeSync, progress func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	request := swarm.SyncRequest{Sync: sync, Ticket: rand.Text()}
	dst, err := s.openSync(ctx, sync.To, swarm.StandbyReceive, request)
	if err != nil {
		return swarm.SyncResult{}, err
	}
	src, err := s.openSync(ctx, sync.From, swarm.StandbySend, request)
	if err != nil {
		return swarm.SyncResult{}, err
	}
	dst.send(&swarm.SyncFrame{Dial: s.syncAddresses(src)})
	src.send(&swarm.SyncFrame{Dial: s.syncAddresses(dst)})

	stalled := time.AfterFunc(syncStallTimeout, func() {
		cancel(fmt.Errorf("the sync made no progress for %s: check the disks of both nodes", syncStallTimeout))
	})
	defer stalled.Stop()
	alive := func() { stalled.Reset(syncStallTimeout) }
	var result swarm.SyncResult
	srcDone, dstDone := make(chan error, 1), make(chan error, 1)
	go func() { // ends with ctx
		_, err := dst.relayTo(src, func(swarm.SyncProgress) { alive() })
		dstDone <- err
	}()
	go func() { // ends with ctx
		var err error
		result, err = src.relayTo(dst, func(now swarm.SyncProgress) {
			if alive(); progress != nil {
				progress(now)
			}
		})
		srcDone <- err
		close(srcDone)
	}()

	err = awaitSync(srcDone, dstDone)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	<-srcDone //nolint:errcheck // only waits, so that progress is not called after the return
	return result, err
}

// awaitSync returns the outcome of a sync. The source succeeds only after the destination has
// stored the copy. When one node fails, the other is disconnected, so that error ranks last.
func awaitSync(src, dst <-chan error) error {
	var err error
	other := dst
	select {
	case err = <-src:
	case err = <-dst:
		if err == nil {
			return <-src
		}
		other = src
	}
	if !disconnected(err) {
		return err
	}
	select {
	case cause := <-other:
		if cause != nil && !disconnected(cause) {
			return cause
		}
	case <-time.After(syncCauseTimeout):
	}
	return err
}

func disconnected(err error) bool {
	failure, ok := errors.AsType[*swarm.SyncError](err)
	return ok && failure.Failure == swarm.SyncDisconnected
}

// syncStream is the stream of one of the two nodes in a sync.
type syncStream struct {
	*attached
	port uint16 // where the node accepts the other
}

// openSync starts one side of a sync. The stream is closed when ctx is done.
func (s *streams) openSync(ctx context.Context, node swarm.NodeID, action swarm.StandbyAction, request swarm.SyncRequest) (syncStream, error) {
	request.Action, request.Now = action, s.raft.Now()
	return s.openPeerStream(ctx, node, wire.Open{Sync: &request})
}

// openPeerStream opens the stream of a node that is going to connect to another node.
func (s *streams) openPeerStream(ctx context.Context, node swarm.NodeID, request wire.Open) (syncStream, error) {
	a, err := s.open(ctx, node, request, 0)
	if err != nil {
		return syncStream{}, err
	}
	context.AfterFunc(ctx, a.close)
	stream := syncStream{attached: a}
	first, err := stream.next()
	if err != nil {
		return syncStream{}, cmp.Or(ctx.Err(), err)
	}
	stream.port = first.Port
	return stream, nil
}

// syncAddresses returns the addresses at which the other node may reach the node of a stream.
func (s *streams) syncAddresses(of syncStream) (addresses []string) {
	node, _ := s.store.View().Node(of.node)
	advertised, _, _ := net.SplitHostPort(node.Description.Address)
	for _, host := range slices.Compact([]string{node.Description.DataPath, advertised}) {
		if host != "" && of.port != 0 {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(of.port))))
		}
	}
	return addresses
}

func (s syncStream) send(frame *swarm.SyncFrame) {
	_ = s.stream.Send(&wire.DownFrame{Sync: frame}) // next reports why the stream has ended
}

func (s syncStream) next() (*swarm.SyncFrame, error) {
	silent := time.AfterFunc(syncSilenceTimeout, s.close)
	frame, err := receive(s.attached, wire.SyncRPC)
	if !silent.Stop() {
		return nil, fmt.Errorf("node %q did not respond for %s", s.node, syncSilenceTimeout)
	}
	return frame, syncError(s.node, frame, err)
}

// relayTo forwards the node's data to the other node until the node reports its result. It calls
// progress when the node's progress changes.
func (s syncStream) relayTo(other syncStream, progress func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	var last swarm.SyncProgress
	for {
		switch frame, err := s.next(); {
		case err != nil:
			return swarm.SyncResult{}, err
		case frame.Result != nil:
			return *frame.Result, nil
		case frame.Progress != nil && *frame.Progress != last:
			last = *frame.Progress
			progress(last)
		case len(frame.Data) > 0:
			other.send(frame)
		}
	}
}

// syncError returns err, or else the error that the node reports in frame.
func syncError(node swarm.NodeID, frame *swarm.SyncFrame, err error) error {
	if err != nil || frame.Error == nil {
		return err
	}
	frame.Error.Node = node
	return fmt.Errorf("node %q: %w", node, frame.Error)
}

// InspectStandby describes a node's standby copies of the given volumes, or all of its copies if no
// volume is given. Volumes without a copy are omitted.
func (s *streams) InspectStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) ([]swarm.StandbyInfo, error) {
	return s.callStandby(ctx, node, volumes, swarm.SyncRequest{Action: swarm.StandbyInspect})
}

// PromoteStandby turns a node's standby copies into its volumes. Data that the node already has for
// those volumes is set aside. Nothing is changed if a copy is missing, incomplete or older than
// notBefore. After any other error, the call can be repeated.
func (s *streams) PromoteStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID, notBefore time.Time) ([]swarm.StandbyInfo, error) {
	return s.callStandby(ctx, node, volumes, swarm.SyncRequest{Action: swarm.StandbyPromote, NotBefore: notBefore})
}

// RemoveStandby deletes a node's standby copies of the given volumes, if there are any.
func (s *streams) RemoveStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error {
	_, err := s.callStandby(ctx, node, volumes, swarm.SyncRequest{Action: swarm.StandbyRemove})
	return err
}

// RetireStandby is like RemoveStandby, but the node retains usable copies for swarm.SetAsideFor.
func (s *streams) RetireStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error {
	_, err := s.callStandby(ctx, node, volumes, swarm.SyncRequest{Action: swarm.StandbyRetire})
	return err
}

func (s *streams) callStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID, request swarm.SyncRequest) ([]swarm.StandbyInfo, error) {
	request.Sync.Volumes = volumes
	frame, err := callNode(ctx, s, node, wire.SyncRPC, &request)
	if err := syncError(node, frame, err); err != nil {
		return nil, fmt.Errorf("%s standby copy: %w", request.Action, err)
	}
	return frame.Copies, nil
}
