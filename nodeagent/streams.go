package nodeagent

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxAttached = 128 // streams at once; more are refused

// attach serves one stream that the manager asked for, until either end has
// had enough.
func (a *Agent) attach(ctx context.Context, client *wire.Client, open wire.Open, room chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	up, err := client.Attach(ctx)
	if err != nil {
		return // the manager is gone, and its asking with it
	}
	if err := up.Send(&wire.UpFrame{Stream: open.Stream}); err != nil {
		return
	}

	restart := false
	heard := make(chan wire.DownFrame)
	go func() { // ends with the stream
		defer close(heard)
		defer cancel() // the manager has had enough
		hearFrames(ctx, up, heard)
	}()
	select {
	case room <- struct{}{}:
		if open.Upgrade != nil {
			restart, err = a.serveUpgrade(ctx, up, *open.Upgrade)
		} else {
			err = a.fill(ctx, up, open, heard)
		}
		<-room
	default:
		err = errors.New("the node has too many open streams: close some and retry")
	}
	if err != nil && ctx.Err() == nil {
		_ = up.Send(&wire.UpFrame{Error: err.Error()})
	}
	_ = up.CloseSend()
	for range heard { // until the manager has read it all
	}
	if restart {
		a.config.Restart()
	}
}

func hearFrames(ctx context.Context, up wire.Attached, heard chan<- wire.DownFrame) {
	for {
		down, err := up.Recv()
		if err != nil {
			return
		}
		select {
		case heard <- *down:
		case <-ctx.Done():
			return
		}
	}
}

func (a *Agent) fill(ctx context.Context, up wire.Attached, open wire.Open, heard <-chan wire.DownFrame) error {
	switch {
	case open.Exec != nil:
		return a.serveExec(ctx, up, *open.Exec, heard)
	case open.Build:
		return a.serveBuild(ctx, up, heard)
	case open.Logs != nil:
		return a.serveLogs(ctx, up, *open.Logs)
	case open.Backup != nil:
		return a.serveBackup(ctx, up, *open.Backup, heard)
	case open.Offsite != nil:
		if task := open.Offsite.Task; task == swarm.UploadFiles || task == swarm.CreateSnapshot {
			if err := a.checkVolume(open.Offsite.Backup.Volume); err != nil {
				return err
			}
		}
		return a.serveOffsite(ctx, up, *open.Offsite)
	case open.Volume != nil:
		return a.serveVolume(ctx, up, *open.Volume, heard)
	case open.Sync != nil:
		return a.serveSync(ctx, up, *open.Sync, heard)
	case open.Image != nil:
		return a.serveImageCommand(ctx, up, *open.Image, heard)
	}
	for _, handle := range a.handlers() {
		if response, err := handle(ctx, open); err != nil {
			return err
		} else if response != nil {
			return up.Send(response)
		}
	}
	return up.Send(&wire.UpFrame{}) // the manager concludes that this build is too old
}

// handlers returns the node's side of the RPCs that have one response.
func (a *Agent) handlers() []wire.Handler {
	return []wire.Handler{
		wire.StatsRPC.Handle(a.config.Runtime.Usage),
		wire.PullRPC.Handle(a.pull),
		wire.DiskRPC.Handle(a.serveDiskUsage),
		wire.ImagesRPC.Handle(a.serveImages),
		wire.TrafficRPC.Handle(a.trafficReports),
		wire.ObserveRPC.Handle(a.routeHealth.Observe),
		wire.FarEndsRPC.Handle(func(context.Context, bool) ([]swarm.WireGuardPeer, error) { return a.config.Network.FarEnds() }),
		wire.QuietRPC.Handle(func(_ context.Context, stacks []swarm.StackName) ([]time.Duration, error) {
			return a.router.Quiet(stacks)
		}),
		wire.FindRouteRPC.Handle(func(_ context.Context, url string) (*swarm.FoundRoute, error) {
			found, err := a.router.Find(url)
			return &found, err
		}),
		wire.TraceRPC.Handle(func(ctx context.Context, request *swarm.TraceRequest) (*swarm.Trace, error) {
			trace, err := a.config.Network.Trace(ctx, *request)
			return &trace, err
		}),
		wire.HistoryRPC.Handle(a.serveHistory),
	}
}

// serveExec runs a process and carries its conversation, until it has exited or
// the manager hangs up.
func (a *Agent) serveExec(ctx context.Context, up wire.Attached, request swarm.ExecRequest, heard <-chan wire.DownFrame) error {
	if request.Redact {
		return a.execRedacted(ctx, request, conversation{up: up, heard: heard})
	}
	return a.config.Runtime.Exec(ctx, request, conversation{up: up, heard: heard})
}

// conversation is the manager's side of a process.
type conversation struct {
	up    wire.Attached
	heard <-chan wire.DownFrame
}

// Send takes a frame of the process to the manager.
func (c conversation) Send(frame swarm.ExecFrame) error {
	return c.up.Send(&wire.UpFrame{Exec: &frame})
}

// Recv gives what the manager says to the process.
func (c conversation) Recv() (swarm.ExecFrame, error) {
	for frame := range c.heard {
		if frame.Exec != nil {
			return *frame.Exec, nil
		}
	}
	return swarm.ExecFrame{}, io.EOF
}
