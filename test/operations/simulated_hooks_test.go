package operations

import (
	"context"
	"io"
	"net"
	"net/http"
	"reflect"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// A hook whose type has changed panics here, before any test runs.
var (
	setRegistryTransport = testhook.SetRegistryTransport.(func(*registry.Config, http.RoundTripper))
	setBucketDialer      = testhook.SetBucketDialer.(func(func(context.Context, string, string) (net.Conn, error)))
	pollLocal            = testhook.PollLocal.(func(*gitsync.Syncer, string))
	loadInProcess        = testhook.LoadInProcess.(func(*compose.Limits))
	newBuilder           = testhook.NewBuilder.(func(func(wire.BuildRequest, io.Reader) (*buildproto.Result, error)) *nodeagent.Builder)
	openVolumeStore      = testhook.OpenVolumeStore.(func(string, func(context.Context) ([]runtime.Observed, error)) (any, error))
)

// volumeStore has all exported methods of the real volume store, so that a simulated node can embed it.
type volumeStore interface {
	Mount(c runtime.Container, root string) (dirs map[string]string, err error)
	NoteWrite()

	AsideCopies() (copies []swarm.AsideCopy, err error)
	CheckUnused(ctx context.Context, id swarm.VolumeID) error
	CompleteStaged(ctx context.Context, id swarm.VolumeID, restore string, restored []string) error
	CopyHostDirectory(ctx context.Context, stack swarm.StackName, c hostmounts.Seed) error
	CopySeed(ctx context.Context, id swarm.VolumeID, restore string, from swarm.VolumeID, seed string) error
	CreateVolume(id swarm.VolumeID) (path string, err error)
	DiscardStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
	EachDataDir(visit func(kind swarm.DataKind, id swarm.VolumeID, dir string))
	ExamineVolumes(ctx context.Context, id swarm.TaskID, implicit []swarm.Mount, files []swarm.File) (swarm.Writes, error)
	FirstWrites() <-chan struct{}
	ForgetAside(id swarm.VolumeID, name string) error
	ForgetRetired(before time.Time) error
	FreeAside(needed func(swarm.AsideCopy) bool) (deleted []swarm.AsideCopy, err error)
	FreeSeeds(incoming int64) ([]swarm.AsideCopy, error)
	HiddenFile(id swarm.TaskID) swarm.HiddenFile
	InstallVolume(id swarm.VolumeID, dir string) error
	KeepSeed(ctx context.Context, id swarm.VolumeID, restore, seed string) error
	LineageDir(id swarm.TaskID) string
	MeasureAside(ctx context.Context) error
	MeasureVolume(ctx context.Context, id swarm.VolumeID) (size, free int64, err error)
	PackAside(ctx context.Context, id swarm.VolumeID, name string, to io.Writer) (swarm.Digest, error)
	PackVolume(ctx context.Context, id swarm.VolumeID, to io.Writer, progress func(int64)) (swarm.Digest, error)
	PackVolumeInUse(ctx context.Context, id swarm.VolumeID, to io.Writer, progress func(int64)) (swarm.Digest, error)
	PutBack(ctx context.Context, id swarm.VolumeID, name string) error
	RemoveVolume(ctx context.Context, id swarm.VolumeID) error
	ReplaceVolume(ctx context.Context, id swarm.VolumeID, dir string) error
	ReportVolumes() (swarm.VolumeReport, error)
	RetireCopy(id swarm.VolumeID, dir string) error
	RetireVolume(ctx context.Context, id swarm.VolumeID) error
	ScratchDir() (string, error)
	SetAside(ctx context.Context, id swarm.VolumeID, name string) error
	StampVolume(want swarm.AssignedVolume) (disk swarm.VolumeCopy, exists bool, err error)
	StandbyDir() string
	SwitchToAside(ctx context.Context, id swarm.VolumeID, restore, from string, stamp swarm.VolumeStamp) error
	SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
	UnpackVolume(ctx context.Context, id swarm.VolumeID, from io.Reader, digest func() swarm.Digest, progress func(int64)) error
	UnusedVolumeDir(ctx context.Context, id swarm.VolumeID) (string, error)
	VolumePath(id swarm.VolumeID) (string, error)
	Volumes(ctx context.Context) ([]runtime.Volume, error)
}

func newVolumeStore(dir string, list func(context.Context) ([]runtime.Observed, error)) volumeStore {
	store, err := openVolumeStore(dir, list)
	must(err)
	for method := range reflect.TypeOf(store).Methods() {
		if _, listed := reflect.TypeFor[volumeStore]().MethodByName(method.Name); !listed {
			panic("add the method " + method.Name + " of the runtime's volume store to the interface volumeStore")
		}
	}
	return store.(volumeStore)
}
