package wire

import (
	"context"
	"reflect"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// An RPC is a manager's request to a node. It pairs a field of Open with the field of UpFrame that
// carries the response. A request is never the zero value, which would not be encoded.
type RPC[In, Out any] struct {
	// Feature names what a node lacks if it responds with the zero value, as a build does that does not
	// know the request. It is empty if the zero value is a valid response.
	Feature string
	fields  func(*Open, *UpFrame) (*In, *Out)
}

func rpc[In, Out any](feature string, fields func(*Open, *UpFrame) (*In, *Out)) RPC[In, Out] {
	return RPC[In, Out]{Feature: feature, fields: fields}
}

// The RPCs to nodes. Some requests of the last four start a stream of responses.
var (
	StatsRPC     = rpc("", func(o *Open, f *UpFrame) (*[]swarm.TaskID, *[]swarm.Usage) { return &o.Stats, &f.Usage })
	HistoryRPC   = rpc("usage history", func(o *Open, f *UpFrame) (**usage.Query, **usage.History) { return &o.History, &f.History })
	FarEndsRPC   = rpc("", func(o *Open, f *UpFrame) (*bool, *[]swarm.WireGuardPeer) { return &o.FarEnds, &f.FarEnds })
	TraceRPC     = rpc("tracing", func(o *Open, f *UpFrame) (**swarm.TraceRequest, **swarm.Trace) { return &o.Trace, &f.Trace })
	FindRouteRPC = rpc("routes", func(o *Open, f *UpFrame) (*string, **swarm.FoundRoute) { return &o.Find, &f.Found })
	QuietRPC     = rpc("idle previews", func(o *Open, f *UpFrame) (*[]swarm.StackName, *[]time.Duration) { return &o.Quiet, &f.Quiet })
	TrafficRPC   = rpc("", func(o *Open, f *UpFrame) (*bool, *[]swarm.TrafficReport) { return &o.Traffic, &f.Traffic })
	ObserveRPC   = rpc("request checks", func(o *Open, f *UpFrame) (**observation.Query, **observation.Report) { return &o.Observe, &f.Observe })
	DiskRPC      = rpc("volume sizes", func(o *Open, f *UpFrame) (*bool, **swarm.DiskUsage) { return &o.Disk, &f.Disk })
	PullRPC      = rpc("moving volumes", func(o *Open, f *UpFrame) (**swarm.PullRequest, *bool) { return &o.Pull, &f.Pulled })
	ImagesRPC    = rpc("image management", func(o *Open, f *UpFrame) (**swarm.ImageRequest, **swarm.ImageResponse) { return &o.Images, &f.Images })
	ImageRPC     = rpc("image transfers", func(o *Open, f *UpFrame) (**ImageCommand, **ImageResult) { return &o.Image, &f.Image })
	VolumeRPC    = rpc("moving volumes", func(o *Open, f *UpFrame) (**swarm.VolumeRequest, **swarm.VolumeFrame) { return &o.Volume, &f.Volume })
	BackupRPC    = rpc("backups", func(o *Open, f *UpFrame) (**swarm.BackupRequest, **swarm.VolumeFrame) { return &o.Backup, &f.Volume })
	SyncRPC      = rpc("standby copies", func(o *Open, f *UpFrame) (**swarm.SyncRequest, **swarm.SyncFrame) { return &o.Sync, &f.Sync })
)

// Request returns the message that starts the RPC.
func (r RPC[In, Out]) Request(request In) (open Open) {
	field, _ := r.fields(&open, new(UpFrame))
	*field = request
	return open
}

// Response returns the response in frame, and whether the node supports the RPC.
func (r RPC[In, Out]) Response(frame *UpFrame) (response Out, supported bool) {
	_, field := r.fields(new(Open), frame)
	return *field, r.Feature == "" || !reflect.ValueOf(*field).IsZero()
}

// A Handler returns the response to one RPC, or nil if open asks for another.
type Handler func(ctx context.Context, open Open) (*UpFrame, error)

// Handle returns the node's side of the RPC.
func (r RPC[In, Out]) Handle(serve func(context.Context, In) (Out, error)) Handler {
	return func(ctx context.Context, open Open) (frame *UpFrame, err error) {
		frame = new(UpFrame)
		request, response := r.fields(&open, frame)
		if reflect.ValueOf(*request).IsZero() {
			return nil, nil
		}
		*response, err = serve(ctx, *request)
		return frame, err
	}
}
