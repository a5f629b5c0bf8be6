package nodeagent

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/nodeagent/internal/routehealth"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// The product's own types have every extension. A missing method must not compile.
var (
	_ interface {
		containerExtras
		directoryStore
		containerHost
		volumeStore
		seedStore
		volumeCopies
		asideReader
		usageMeter
		postgresFinder
		imageStore
		blobStore
		leaseEnforcer
	} = (*runtime.Runtime)(nil)
	_ routerExtras      = (*router.Client)(nil)
	_ routehealth.Proxy = (*router.Client)(nil)
	_ connectionCounter = (*network.Network)(nil)
)

// extendedRuntime holds the extensions of Config.Runtime.
type extendedRuntime struct {
	containerExtras
	directoryStore
	containerHost
	volumeStore
	seedStore

	// These are nil for a minimal Runtime, because no stand-in would be safe.
	copies volumeCopies
	images imageStore
	blobs  blobStore
	leases leaseEnforcer
	aside  asideReader
	meter  usageMeter

	postgres postgresFinder
}

func extendRuntime(r Runtime) extendedRuntime {
	m := minimal{r}
	return extendedRuntime{
		extend[containerExtras](r, m), extend[directoryStore](r, m), extend[containerHost](r, m), extend[volumeStore](r, m),
		extend[seedStore](r, m),
		extend[volumeCopies](r, nil), extend[imageStore](r, nil), extend[blobStore](r, nil), extend[leaseEnforcer](r, nil),
		extend[asideReader](r, nil), extend[usageMeter](r, nil), extend[postgresFinder](r, nil),
	}
}

// extend adapts a released interface to one of its extensions. fallback serves only other programs and fakes.
func extend[T any](released any, fallback T) T {
	if full, ok := released.(T); ok {
		return full
	}
	return fallback
}

var (
	errUnsupported = errors.New("the node's runtime does not support the operation")
	errNoRouter    = errors.New("the node has no router")
)

// minimal stands in for the extensions that a Runtime, Router or Network lacks.
type minimal struct{ base Runtime }

func (m minimal) PullBy(ctx context.Context, _ func(context.Context) swarm.RegistryAccess, image string, manifest swarm.Digest, progress func(int)) error {
	return m.base.Pull(ctx, image, manifest, progress)
}
func (m minimal) RetireVolume(ctx context.Context, id swarm.VolumeID) error {
	return m.base.RemoveVolume(ctx, id)
}
func (m minimal) StopForShutdown(ctx context.Context, task swarm.TaskID, signal string, grace time.Duration) error {
	return m.base.Stop(ctx, task, signal, grace)
}

func (minimal) UseImage(context.Context, string, swarm.Digest) (bool, error)    { return false, nil }
func (minimal) ForgetRetired(time.Time) error                                   { return nil }
func (minimal) SweepDirectories(map[swarm.Digest]bool, time.Time) error         { return nil }
func (minimal) HostOOMKills() int                                               { return 0 }
func (minimal) OOMKills() map[swarm.TaskID]int                                  { return nil }
func (minimal) LogTroubles() map[swarm.TaskID]string                            { return nil }
func (minimal) SaveAnonymousVolumes(context.Context, runtime.Container) error   { return nil }
func (minimal) PruneAnonymousVolumes(func() []swarm.TaskID) error               { return nil }
func (minimal) SetImagePeers(imagetransfer.Connector)                           {}
func (minimal) FreeAside(func(swarm.AsideCopy) bool) ([]swarm.AsideCopy, error) { return nil, nil }
func (minimal) RoutedConnections(swarm.TaskID, []uint16) (int, error)           { return 0, nil }
func (minimal) Listeners() []netip.AddrPort                                     { return nil }
func (minimal) Faults() ([]string, error)                                       { return nil, nil }
func (minimal) Waiting() <-chan []swarm.StackName                               { return nil }
func (minimal) Traffic() ([]swarm.TrafficReport, error)                         { return nil, nil }

func (minimal) UnansweredRequests(swarm.TaskID, []uint16, time.Duration) (int, error) { return 0, nil }

func (minimal) Find(string) (swarm.FoundRoute, error)                  { return swarm.FoundRoute{}, errNoRouter }
func (minimal) Quiet([]swarm.StackName) ([]time.Duration, error)       { return nil, errNoRouter }
func (minimal) ScratchDir() (string, error)                            { return "", errUnsupported }
func (minimal) InstallVolume(swarm.VolumeID, string) error             { return errUnsupported }
func (minimal) SetAside(context.Context, swarm.VolumeID, string) error { return errUnsupported }
func (minimal) PutBack(context.Context, swarm.VolumeID, string) error  { return errUnsupported }
func (minimal) ForgetAside(swarm.VolumeID, string) error               { return errUnsupported }
func (minimal) AsideCopies() ([]swarm.AsideCopy, error)                { return nil, errUnsupported }
func (minimal) WritableMounts(context.Context, swarm.TaskID) (map[string]string, error) {
	return nil, nil
}
func (minimal) StrayData(context.Context, swarm.TaskID, []string) (swarm.StrayData, error) {
	return swarm.StrayData{}, nil
}
func (minimal) Reload(context.Context, swarm.TaskID, []swarm.File, map[swarm.Digest][]byte, string) error {
	return errUnsupported
}
func (minimal) PullDirectory(context.Context, swarm.Digest, func(context.Context, swarm.Digest) ([]byte, error)) error {
	return errUnsupported
}
func (minimal) MeasureVolume(context.Context, swarm.VolumeID) (int64, int64, error) {
	return 0, 0, errUnsupported
}
func (minimal) PackVolume(context.Context, swarm.VolumeID, io.Writer, func(int64)) (swarm.Digest, error) {
	return "", errUnsupported
}
func (minimal) UnpackVolume(context.Context, swarm.VolumeID, io.Reader, func() swarm.Digest, func(int64)) error {
	return errUnsupported
}
func (minimal) UnusedVolumeDir(context.Context, swarm.VolumeID) (string, error) {
	return "", errUnsupported
}
func (minimal) SwitchToStaged(context.Context, swarm.VolumeID, string, swarm.VolumeStamp) error {
	return errUnsupported
}
func (minimal) CompleteStaged(context.Context, swarm.VolumeID, string, []string) error {
	return errUnsupported
}
func (minimal) FreeSeeds(int64) ([]swarm.AsideCopy, error) { return nil, nil }
func (minimal) KeepSeed(context.Context, swarm.VolumeID, string, string) error {
	return errUnsupported
}
func (minimal) CopySeed(context.Context, swarm.VolumeID, string, swarm.VolumeID, string) error {
	return errUnsupported
}
func (minimal) DiscardStaged(context.Context, swarm.VolumeID, string, swarm.VolumeStamp) error {
	return errUnsupported
}
func (minimal) SwitchToAside(context.Context, swarm.VolumeID, string, string, swarm.VolumeStamp) error {
	return errUnsupported
}
