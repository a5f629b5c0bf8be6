// Package backend lists what the control API needs from a manager beyond the interfaces of
// manager/api, which are released and cannot gain methods. Each interface here extends the one of
// the same name. internal/assemble and daemon check the product's types against them at compile time.
package backend

import (
	"context"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// View reads the cluster's state.
type View interface {
	changelog.Reader
	changelog.Archive
	PreviewRecord(source swarm.SourceID, name string) (previewenv.Record, bool)
	Build(id string) (swarm.Build, bool)
	Builds() []swarm.Build // newest first
	ClusterImages() []swarm.ClusterImage
	BackupTargets() []swarm.BackupTarget
	Abandonments() []copies.Abandonment
	Windows() []continuous.Window
	StateBackups() []swarm.StateBackup
	HostDirectories() hostdir.Claims
	VolumeNames() []swarm.VolumeName // of volumes that were renamed or handed over
}

// Leader is everything that manager.Manager provides.
type Leader interface {
	Sources
	Rollouts
	Stacks
	Volumes
	Planner
	Nodes
	Upkeep
	Users
}

// Sources purges sources and searches their history.
type Sources interface {
	PurgeSource(ctx context.Context, source swarm.SourceID, dryRun bool, by string) (control.SourcePurge, error)
	// ChangedAgain returns the stacks that both an ancestor of the head and a later commit changed.
	// If a stack is named, the undeployed changes that the ancestor inherited count too.
	ChangedAgain(ctx context.Context, source swarm.SourceID, ancestor swarm.Revision, named swarm.StackName) ([]swarm.StackName, error)
	// WentPast reports whether match accepts any ancestor of the branch's head, synced or not.
	WentPast(ctx context.Context, source swarm.SourceID, match func(swarm.Revision) bool) (bool, error)
}

// Rollouts handles held commits, canaries, builds and image updates.
type Rollouts interface {
	Expedite(ctx context.Context, stack swarm.StackName, reason, by string) (swarm.Revision, error)
	Promote(ctx context.Context, stack swarm.StackName, services []string, by string) ([]string, error)
	RollbackToRollout(ctx context.Context, stack swarm.StackName, rollout uint64, by string) (swarm.Revision, error)
	PlanRollback(ctx context.Context, stack swarm.StackName, request control.Switch) (swarm.Rendered, error)
	Rebuild(ctx context.Context, stack swarm.StackName, services []string, pull bool, by string) error
	// BuildLog writes a build's output. With follow, it returns when the build has ended.
	BuildLog(ctx context.Context, id string, follow bool, w io.Writer) error
	OutdatedImages(ctx context.Context, stack swarm.StackName, refresh bool) ([]control.OutdatedImage, error)
	SigningKey(context.Context) (string, error)
	Tag(image string) (swarm.Digest, bool)
	Moved(context.Context, swarm.StackName) ([]string, error) // tags that now point to a newer image
}

// Stacks stops stacks and stores their variables.
type Stacks interface {
	SetStopped(ctx context.Context, stack swarm.StackName, stopped bool, by string) error
	Variables(ctx context.Context, include func(swarm.StackName, swarm.SourceID) bool) ([]control.Variable, error)
	Variable(ctx context.Context, stack swarm.StackName, name string, preview bool) (string, error)
	ExposedVariables(ctx context.Context, stack swarm.StackName) (map[string]string, error)
	ChangedVariables(ctx context.Context, from, to swarm.Rendered) ([]string, error)
	ChangeVariables(ctx context.Context, stack swarm.StackName, request control.VariablesRequest, by string) (control.VariablesResult, error)
}

// Volumes creates, moves and deletes volumes and their standby copies.
type Volumes interface {
	// CreateVolume creates an external volume, by default on the least loaded node. opts are its driver_opts.
	CreateVolume(ctx context.Context, name string, node swarm.NodeID, opts map[string]string, by string) (swarm.KeptVolume, error)
	// AdoptVolume makes the files on a node the volume's data. It returns the node whose copy this abandons, if any.
	AdoptVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) (swarm.NodeID, error)
	// AbandonCopies lets slots without live data start empty although other copies exist. No slots means all.
	AbandonCopies(ctx context.Context, volume swarm.VolumeID, slots swarm.SlotSet, by string) error
	// PurgeVolume deletes a volume without setting its data aside.
	PurgeVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) error
	// MoveSlot starts moving a volume, or one replica's data if slot is not 0, and returns all volumes that
	// move together. from may be empty if only one node has the volume.
	MoveSlot(ctx context.Context, volume swarm.VolumeID, slot int, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error)
	StopMoveFrom(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) error
	SyncVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID) (swarm.StandbyCopy, error)
	FailOverVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, options control.FailoverOptions, by string) (control.FailoverPlan, error)
	// RemoveCopy deletes a standby copy or unrecorded files, and returns which, or "" if the node has neither.
	RemoveCopy(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) (string, error)
}

// Planner takes pushed images and working trees. All but ImagePusher fail unless `gitswarm up` created the cluster.
type Planner interface {
	ImagePusher() control.ImagePusher
	LocalCluster(ctx context.Context) (control.LocalCluster, error)
	Up(ctx context.Context, request control.UpRequest, dir, by string) (control.UpResult, error)
	Down(ctx context.Context, request control.DownRequest, by string) (control.DownResult, error)
}

// Nodes plans drains, and moves or keeps the volumes of a drained node.
type Nodes interface {
	MustStop(ctx context.Context, node swarm.NodeID) []string
	KeepRunning(ctx context.Context, node swarm.NodeID, stops []string) []string
	LeftBehind(ctx context.Context, node swarm.NodeID, stops []string) []string
	PlanDrainMoves(ctx context.Context, node swarm.NodeID, avoid []swarm.NodeID, stops []string) (moves, remaining []string)
	MoveVolumesOff(ctx context.Context, node swarm.NodeID, by string) (lines []string)
	DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error
	CancelDrainMoves(ctx context.Context, node swarm.NodeID, by string) error
}

// Upkeep backs up the cluster's state to backup targets.
type Upkeep interface {
	BackUpState(ctx context.Context, target string) ([]swarm.StateBackup, error)
	Recovery(context.Context) (recovery.Progress, error)
}

// Users stores audit events.
type Users interface {
	Audit(context.Context, swarm.Event) error
}

// Streams queries the nodes.
type Streams interface {
	Images(context.Context, swarm.NodeID, swarm.ImageRequest) ([]swarm.NodeImage, error)
	DiskUsage(context.Context, []swarm.Node) map[swarm.NodeID]swarm.DiskUsage
	UsageHistories(context.Context, []swarm.Node, usage.Query) []usage.History
	Follow(index uint64) bool // whether every node has applied the state at this Raft index
}

// Backups handles backup targets, drills, staged restores, downloads and data that was set aside.
type Backups interface {
	BackupTargets() control.BackupTargets
	// RefreshTargets reads what the targets hold for a volume, or for all if it is empty. The error names unreadable targets.
	RefreshTargets(ctx context.Context, volume swarm.VolumeID) error
	CancelBackup(ctx context.Context, volume swarm.VolumeID, by string) (swarm.Backup, error)
	OpenBackup(ctx context.Context, volume swarm.VolumeID, id string) (swarm.Backup, io.ReadCloser, error)
	OpenCopy(ctx context.Context, request control.RestoreRequest, by string) (control.ScratchCopy, error)
	Verify(ctx context.Context, volume swarm.VolumeID, backup, by string) (swarm.Restore, error)
	PlanRestore(ctx context.Context, request control.RestoreRequest) (control.PlannedRestore, error)
	BeginRestore(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error)
	CancelRestore(ctx context.Context, volume swarm.VolumeID, by string) error
	BeginUndo(ctx context.Context, request control.AsideRequest, by string) (swarm.Restore, error)
	PurgeAside(ctx context.Context, request control.AsideRequest) (purged int, err error)
	// ResetPreview has the volumes of a preview replaced with fresh data. It does not wait for that.
	ResetPreview(ctx context.Context, source swarm.SourceID, name, by string) error
}

// Previews starts previews that were scaled to zero, and admits their visitors.
type Previews interface {
	PreviewLogin(ctx context.Context, source swarm.SourceID, name string) (control.PreviewLogin, error)
	WakePreview(ctx context.Context, stack swarm.StackName, by string) (wasIdle bool, err error)
	SharePreview(ctx context.Context, source swarm.SourceID, name string, ttl time.Duration) (control.PreviewLinks, error)
	RevokeLinks(ctx context.Context, source swarm.SourceID, name, by string) error
	OpenPreview(ctx context.Context, source swarm.SourceID, name, page string, login previewauth.Login) (url string, err error)
}

// Machine describes this node's data and restores a cluster from a backup target.
type Machine interface {
	Volumes() ([]swarm.VolumeID, error) // that the cluster would lose if this node left
	DataDirectories() []string          // host directories that databases on this node write
	RestoreSite(context.Context, control.SiteRestoring) (control.SiteRestored, error)
	BucketStates(context.Context, control.BucketSource) ([]control.BucketState, error)
}
