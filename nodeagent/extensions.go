package nodeagent

import (
	"context"
	"io"
	"net/netip"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/nodeagent/internal/volumesync"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// These interfaces extend Runtime, Router and Network, which are released and cannot gain methods.

// containerExtras pulls with the cluster's credentials, reloads files and sets aside deleted volumes.
type containerExtras interface {
	PullBy(ctx context.Context, access func(context.Context) swarm.RegistryAccess, image string, manifest swarm.Digest, progress func(percent int)) error
	UseImage(ctx context.Context, image string, manifest swarm.Digest) (present bool, err error)
	Reload(ctx context.Context, task swarm.TaskID, files []swarm.File, contents map[swarm.Digest][]byte, signal string) error
	RetireVolume(context.Context, swarm.VolumeID) error // removes one, and sets aside what it held; again is not an error
	ForgetRetired(before time.Time) error               // removes what was set aside before then
}

// directoryStore mounts directories of the repository.
type directoryStore interface {
	PullDirectory(ctx context.Context, root swarm.Digest, get func(context.Context, swarm.Digest) ([]byte, error)) error
	SweepDirectories(live map[swarm.Digest]bool, before time.Time) error
}

// containerHost watches containers, and keeps their data over reboots.
type containerHost interface {
	WritableMounts(context.Context, swarm.TaskID) (map[string]string, error)
	StrayData(ctx context.Context, task swarm.TaskID, named []string) (swarm.StrayData, error)
	HostOOMKills() int
	OOMKills() map[swarm.TaskID]int
	LogTroubles() map[swarm.TaskID]string
	StopForShutdown(ctx context.Context, task swarm.TaskID, signal string, grace time.Duration) error
	SaveAnonymousVolumes(context.Context, runtime.Container) error
	PruneAnonymousVolumes(lineages func() []swarm.TaskID) error
	SetImagePeers(imagetransfer.Connector)
}

// volumeStore transfers volumes and swaps their contents. The steps of a restore can be repeated.
type volumeStore interface {
	// MeasureVolume returns a volume's size on disk, or zero if it does not exist, and the free
	// space available for volumes.
	MeasureVolume(ctx context.Context, id swarm.VolumeID) (size, free int64, err error)
	// PackVolume writes an archive of a volume that no container is using. It reports progress to
	// the callback, measured in bytes on disk.
	PackVolume(ctx context.Context, id swarm.VolumeID, to io.Writer, read func(int64)) (swarm.Digest, error)
	// UnpackVolume atomically creates a volume from the output of PackVolume. After reading the
	// whole archive, it calls the digest function to get the digest that PackVolume returned.
	UnpackVolume(ctx context.Context, id swarm.VolumeID, from io.Reader, digest func() swarm.Digest, checked func(int64)) error
	UnusedVolumeDir(ctx context.Context, id swarm.VolumeID) (string, error)
	ScratchDir() (string, error)
	InstallVolume(id swarm.VolumeID, dir string) error
	SetAside(ctx context.Context, id swarm.VolumeID, name string) error
	PutBack(ctx context.Context, id swarm.VolumeID, name string) error
	ForgetAside(id swarm.VolumeID, name string) error
	SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
	CompleteStaged(ctx context.Context, id swarm.VolumeID, restore string, restored []string) error
	DiscardStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
	AsideCopies() ([]swarm.AsideCopy, error)
	SwitchToAside(ctx context.Context, id swarm.VolumeID, restore, from string, stamp swarm.VolumeStamp) error
	FreeAside(needed func(swarm.AsideCopy) bool) ([]swarm.AsideCopy, error)
}

// seedStore keeps the seeds that other environments start with.
type seedStore interface {
	KeepSeed(ctx context.Context, id swarm.VolumeID, restore, seed string) error
	CopySeed(ctx context.Context, id swarm.VolumeID, restore string, from swarm.VolumeID, seed string) error
	FreeSeeds(incoming int64) ([]swarm.AsideCopy, error)
}

// asideReader reads the data that is set aside.
type asideReader interface {
	MeasureAside(context.Context) error
	PackAside(ctx context.Context, id swarm.VolumeID, name string, to io.Writer) (swarm.Digest, error)
}

// volumeCopies stores the stamps that identify the data in volumes, and keeps standby copies.
type volumeCopies interface {
	StampVolume(swarm.AssignedVolume) (disk swarm.VolumeCopy, exists bool, err error)
	ReportVolumes() (swarm.VolumeReport, error)
	volumesync.Volumes
	StandbyDir() string
	EachDataDir(visit func(kind swarm.DataKind, id swarm.VolumeID, dir string))
	LineageDir(swarm.TaskID) string
	ExamineVolumes(context.Context, swarm.TaskID, []swarm.Mount, []swarm.File) (swarm.Writes, error)
	HiddenFile(swarm.TaskID) swarm.HiddenFile
	FirstWrites() <-chan struct{}
	CheckUnused(context.Context, swarm.VolumeID) error
	WhileFrozen(ctx context.Context, volumes []swarm.VolumeID, readOnly func(swarm.TaskID) bool, limit time.Duration,
		capture func(context.Context) error) (time.Duration, error)
}

// imageStore lists and removes images.
type imageStore interface {
	Images(context.Context) ([]swarm.NodeImage, error) // least recently used first
	RemoveImage(context.Context, swarm.NodeImage) (removed bool, err error)
	DiskPressure(incoming int64) bool
	SetImageCollector(runtime.ImageCollector)
}

// blobStore exchanges images with other nodes.
type blobStore interface {
	ImageTraffic() (peers, registries uint64)
	Downloading(manifest swarm.Digest) (active, fromRegistry bool)

	HasImage(ctx context.Context, manifest swarm.Digest) (bool, error)
	ImageBlobs(ctx context.Context, manifest swarm.Digest) ([]swarm.ImageBlob, error)
	ImportImage(ctx context.Context, name string, manifest swarm.Digest) error
	CacheImage(ctx context.Context, name string, manifest swarm.Digest) error
	PrePull(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string, manifest swarm.Digest) error
	FetchImage(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string, manifest swarm.Digest) error

	HasBlob(context.Context, swarm.Digest) bool
	WriteBlob(context.Context, swarm.ImageBlob, io.Reader) error
	ServeBlob(ctx context.Context, manifest, blob swarm.Digest, offset int64) (io.ReadCloser, error)
}

// leaseEnforcer kills a leased container when its lease expires.
type leaseEnforcer interface {
	LeaseClock() time.Duration
	ExtendLease(id swarm.TaskID, expiry time.Duration) error
}

// usageMeter reads the counters of a running container, or the final ones of a container that has ended.
type usageMeter interface {
	Counters(swarm.TaskID) (usage.Task, bool)
}

// routerExtras reports what the reverse proxy has bound, counted and understood.
type routerExtras interface {
	Listeners() []netip.AddrPort                      // without addresses that another process has, which stay closed to containers
	Find(url string) (swarm.FoundRoute, error)        // how a request for url would be routed
	Faults() ([]string, error)                        // table entries that cannot be used
	Waiting() <-chan []swarm.StackName                // idle previews with pending requests
	Quiet([]swarm.StackName) ([]time.Duration, error) // time since the last request to each stack
	Traffic() ([]swarm.TrafficReport, error)
}

// connectionCounter counts the in-flight requests of a task.
type connectionCounter interface {
	RoutedConnections(task swarm.TaskID, ports []uint16) (int, error)
	UnansweredRequests(task swarm.TaskID, ports []uint16, age time.Duration) (int, error)
}
