//nolint:revive // the interfaces document these methods
package backend

import (
	"context"
	"io"
	"iter"
	"net/http"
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
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrUnsupported is the response to a request that a minimal implementation cannot serve.
var ErrUnsupported = failure.New(http.StatusNotImplemented, "this manager does not support the operation", "")

// Unsupported stands in for every interface but View: lists are empty and operations fail. A fake
// embeds it and overrides what it needs.
type Unsupported struct{}

func (Unsupported) PurgeSource(context.Context, swarm.SourceID, bool, string) (control.SourcePurge, error) {
	return control.SourcePurge{}, ErrUnsupported
}
func (Unsupported) ChangedAgain(context.Context, swarm.SourceID, swarm.Revision, swarm.StackName) ([]swarm.StackName, error) {
	return nil, nil
}
func (Unsupported) WentPast(context.Context, swarm.SourceID, func(swarm.Revision) bool) (bool, error) {
	return false, nil
}

func (Unsupported) Expedite(context.Context, swarm.StackName, string, string) (swarm.Revision, error) {
	return "", ErrUnsupported
}
func (Unsupported) RollbackToRollout(context.Context, swarm.StackName, uint64, string) (swarm.Revision, error) {
	return "", ErrUnsupported
}
func (Unsupported) PlanRollback(context.Context, swarm.StackName, control.Switch) (swarm.Rendered, error) {
	return swarm.Rendered{}, ErrUnsupported
}
func (Unsupported) Promote(context.Context, swarm.StackName, []string, string) ([]string, error) {
	return nil, ErrUnsupported
}
func (Unsupported) Rebuild(context.Context, swarm.StackName, []string, bool, string) error {
	return ErrUnsupported
}
func (Unsupported) BuildLog(context.Context, string, bool, io.Writer) error { return ErrUnsupported }
func (Unsupported) OutdatedImages(context.Context, swarm.StackName, bool) ([]control.OutdatedImage, error) {
	return nil, ErrUnsupported
}
func (Unsupported) SigningKey(context.Context) (string, error)               { return "", ErrUnsupported }
func (Unsupported) Tag(string) (swarm.Digest, bool)                          { return "", false }
func (Unsupported) Moved(context.Context, swarm.StackName) ([]string, error) { return nil, nil }

func (Unsupported) SetStopped(context.Context, swarm.StackName, bool, string) error {
	return ErrUnsupported
}
func (Unsupported) Variables(context.Context, func(swarm.StackName, swarm.SourceID) bool) ([]control.Variable, error) {
	return []control.Variable{}, nil
}
func (Unsupported) Variable(context.Context, swarm.StackName, string, bool) (string, error) {
	return "", ErrUnsupported
}
func (Unsupported) ExposedVariables(context.Context, swarm.StackName) (map[string]string, error) {
	return nil, ErrUnsupported
}
func (Unsupported) ChangedVariables(context.Context, swarm.Rendered, swarm.Rendered) ([]string, error) {
	return nil, nil
}
func (Unsupported) ChangeVariables(context.Context, swarm.StackName, control.VariablesRequest, string) (control.VariablesResult, error) {
	return control.VariablesResult{}, ErrUnsupported
}

func (Unsupported) CreateVolume(context.Context, string, swarm.NodeID, map[string]string, string) (swarm.KeptVolume, error) {
	return swarm.KeptVolume{}, ErrUnsupported
}
func (Unsupported) AdoptVolume(context.Context, swarm.VolumeID, swarm.NodeID, string) (swarm.NodeID, error) {
	return "", ErrUnsupported
}
func (Unsupported) AbandonCopies(context.Context, swarm.VolumeID, swarm.SlotSet, string) error {
	return ErrUnsupported
}
func (Unsupported) PurgeVolume(context.Context, swarm.VolumeID, swarm.NodeID, string) error {
	return ErrUnsupported
}
func (Unsupported) MoveSlot(context.Context, swarm.VolumeID, int, swarm.NodeID, swarm.NodeID, string) ([]swarm.VolumeID, error) {
	return nil, ErrUnsupported
}
func (Unsupported) StopMoveFrom(context.Context, swarm.VolumeID, swarm.NodeID, string) error {
	return ErrUnsupported
}
func (Unsupported) SyncVolume(context.Context, swarm.VolumeID, swarm.NodeID) (swarm.StandbyCopy, error) {
	return swarm.StandbyCopy{}, ErrUnsupported
}
func (Unsupported) FailOverVolume(context.Context, swarm.VolumeID, swarm.NodeID, control.FailoverOptions, string) (control.FailoverPlan, error) {
	return control.FailoverPlan{}, ErrUnsupported
}
func (Unsupported) RemoveCopy(context.Context, swarm.VolumeID, swarm.NodeID, string) (string, error) {
	return "", nil
}

func (Unsupported) ImagePusher() control.ImagePusher { return noImages{} }
func (Unsupported) LocalCluster(context.Context) (control.LocalCluster, error) {
	return control.LocalCluster{}, ErrUnsupported
}
func (Unsupported) Up(context.Context, control.UpRequest, string, string) (control.UpResult, error) {
	return control.UpResult{}, ErrUnsupported
}
func (Unsupported) Down(context.Context, control.DownRequest, string) (control.DownResult, error) {
	return control.DownResult{}, ErrUnsupported
}

func (Unsupported) MustStop(context.Context, swarm.NodeID) []string              { return nil }
func (Unsupported) KeepRunning(context.Context, swarm.NodeID, []string) []string { return nil }
func (Unsupported) LeftBehind(context.Context, swarm.NodeID, []string) []string  { return nil }
func (Unsupported) PlanDrainMoves(_ context.Context, _ swarm.NodeID, _ []swarm.NodeID, stops []string) ([]string, []string) {
	return nil, stops
}
func (Unsupported) MoveVolumesOff(context.Context, swarm.NodeID, string) []string { return nil }
func (Unsupported) DrainKeepingVolumes(context.Context, swarm.NodeID, string) error {
	return ErrUnsupported
}
func (Unsupported) CancelDrainMoves(context.Context, swarm.NodeID, string) error { return nil }

func (Unsupported) BackUpState(context.Context, string) ([]swarm.StateBackup, error) {
	return nil, ErrUnsupported
}
func (Unsupported) Recovery(context.Context) (recovery.Progress, error) {
	return recovery.Progress{}, ErrUnsupported
}

func (Unsupported) Audit(context.Context, swarm.Event) error { return ErrUnsupported }

func (Unsupported) Images(context.Context, swarm.NodeID, swarm.ImageRequest) ([]swarm.NodeImage, error) {
	return nil, ErrUnsupported
}
func (Unsupported) DiskUsage(context.Context, []swarm.Node) map[swarm.NodeID]swarm.DiskUsage {
	return nil
}
func (Unsupported) UsageHistories(_ context.Context, nodes []swarm.Node, _ usage.Query) []usage.History {
	return make([]usage.History, len(nodes))
}
func (Unsupported) Follow(uint64) bool { return true }

func (Unsupported) BackupTargets() control.BackupTargets                 { return noTargets{} }
func (Unsupported) RefreshTargets(context.Context, swarm.VolumeID) error { return nil }
func (Unsupported) CancelBackup(context.Context, swarm.VolumeID, string) (swarm.Backup, error) {
	return swarm.Backup{}, ErrUnsupported
}
func (Unsupported) OpenBackup(context.Context, swarm.VolumeID, string) (swarm.Backup, io.ReadCloser, error) {
	return swarm.Backup{}, nil, ErrUnsupported
}
func (Unsupported) OpenCopy(context.Context, control.RestoreRequest, string) (control.ScratchCopy, error) {
	return nil, ErrUnsupported
}
func (Unsupported) Verify(context.Context, swarm.VolumeID, string, string) (swarm.Restore, error) {
	return swarm.Restore{}, ErrUnsupported
}
func (Unsupported) PlanRestore(context.Context, control.RestoreRequest) (control.PlannedRestore, error) {
	return control.PlannedRestore{}, ErrUnsupported
}
func (Unsupported) BeginRestore(context.Context, control.RestoreRequest, string) (swarm.Restore, error) {
	return swarm.Restore{}, ErrUnsupported
}
func (Unsupported) CancelRestore(context.Context, swarm.VolumeID, string) error {
	return ErrUnsupported
}
func (Unsupported) BeginUndo(context.Context, control.AsideRequest, string) (swarm.Restore, error) {
	return swarm.Restore{}, ErrUnsupported
}
func (Unsupported) PurgeAside(context.Context, control.AsideRequest) (int, error) {
	return 0, ErrUnsupported
}
func (Unsupported) ResetPreview(context.Context, swarm.SourceID, string, string) error {
	return ErrUnsupported
}

func (Unsupported) PreviewLogin(context.Context, swarm.SourceID, string) (control.PreviewLogin, error) {
	return control.PreviewLogin{}, ErrUnsupported
}
func (Unsupported) WakePreview(context.Context, swarm.StackName, string) (bool, error) {
	return false, nil
}

func (Unsupported) SharePreview(context.Context, swarm.SourceID, string, time.Duration) (control.PreviewLinks, error) {
	return control.PreviewLinks{}, ErrUnsupported
}

func (Unsupported) RevokeLinks(context.Context, swarm.SourceID, string, string) error {
	return ErrUnsupported
}

func (Unsupported) OpenPreview(context.Context, swarm.SourceID, string, string, previewauth.Login) (string, error) {
	return "", ErrUnsupported
}

func (Unsupported) Volumes() ([]swarm.VolumeID, error) { return nil, nil }
func (Unsupported) DataDirectories() []string          { return nil }
func (Unsupported) RestoreSite(context.Context, control.SiteRestoring) (control.SiteRestored, error) {
	return control.SiteRestored{}, ErrUnsupported
}
func (Unsupported) BucketStates(context.Context, control.BucketSource) ([]control.BucketState, error) {
	return nil, ErrUnsupported
}

// EmptyView stands in for View.
type EmptyView struct{}

func (EmptyView) Build(string) (swarm.Build, bool)    { return swarm.Build{}, false }
func (EmptyView) Builds() []swarm.Build               { return nil }
func (EmptyView) ClusterImages() []swarm.ClusterImage { return nil }
func (EmptyView) BackupTargets() []swarm.BackupTarget { return nil }
func (EmptyView) Abandonments() []copies.Abandonment  { return nil }
func (EmptyView) Windows() []continuous.Window        { return nil }
func (EmptyView) StateBackups() []swarm.StateBackup   { return nil }
func (EmptyView) HostDirectories() hostdir.Claims     { return nil }
func (EmptyView) VolumeNames() []swarm.VolumeName     { return nil }

func (EmptyView) PreviewRecord(swarm.SourceID, string) (previewenv.Record, bool) {
	return previewenv.Record{}, false
}

func (EmptyView) RecentChanges() iter.Seq[*changelog.Change] {
	return func(func(*changelog.Change) bool) {}
}

func (EmptyView) LastChange() changelog.ID                       { return 0 }
func (EmptyView) Change(changelog.ID) (changelog.Change, bool)   { return changelog.Change{}, false }
func (EmptyView) OpenChanges(swarm.StackName) []changelog.Change { return nil }
func (EmptyView) CommitResult(swarm.SourceID, string) (changelog.Change, bool) {
	return changelog.Change{}, false
}

func (EmptyView) Segments() []*changelog.Segment { return nil }
func (EmptyView) ArchivedKeys() changelog.KeySet { return nil }
func (EmptyView) ChangesUnder(string) iter.Seq[*changelog.Change] {
	return func(func(*changelog.Change) bool) {}
}

type noTargets struct{}

func (noTargets) List() []control.BackupTargetUsage { return nil }
func (noTargets) Set(context.Context, control.BackupTargetChange, string) (control.BackupTargetResult, error) {
	return control.BackupTargetResult{}, ErrUnsupported
}
func (noTargets) Remove(context.Context, string, bool, string) ([]string, error) {
	return nil, ErrUnsupported
}
func (noTargets) Key(context.Context, string) (string, error) { return "", ErrUnsupported }

type noImages struct{}

func (noImages) Push(context.Context, swarm.SourceID, string, [][]byte) (control.PushedImage, error) {
	return control.PushedImage{}, ErrUnsupported
}
func (noImages) WriteBlob(context.Context, swarm.SourceID, string, swarm.ImageBlob, io.Reader) error {
	return ErrUnsupported
}
func (noImages) Remove(context.Context, string) error { return ErrUnsupported }
