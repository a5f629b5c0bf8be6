package api

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Restore describes the restore of a volume from a backup.
type Restore = status.Restore

type volumeRestoreBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Backup string `json:"backup,omitempty" maxLength:"64" doc:"backup ID; defaults to the latest successful backup"`
	Node   string `json:"node,omitempty" maxLength:"255" doc:"node ID or hostname; defaults to the volume's current node"`

	From         string `json:"from,omitempty" maxLength:"512" doc:"STACK/VOLUME whose backup is restored; defaults to volume"`
	Replicas     string `json:"replicas,omitempty" maxLength:"512" pattern:"^[1-9][0-9]{0,3}([-,][1-9][0-9]{0,3})*$" doc:"numbers of the replicas to restore, as in the plan; defaults to those of the backup"`
	SkipVerify   bool   `json:"skip_verify,omitempty" doc:"switch to the restored data without starting the service on it first"`
	AllowPreview bool   `json:"allow_preview,omitempty" doc:"allow restoring another volume's backup into a preview"`
	SkipPreStart bool   `json:"skip_pre_start,omitempty" doc:"do not run pre_start on the restored data"`
	Mask         bool   `json:"mask,omitempty" doc:"with from: pass the backup through that volume's mask"`

	Copy     string `json:"copy,omitempty" maxLength:"64" doc:"in place of backup: the ID of a copy of any kind"`
	CopyNode string `json:"copy_node,omitempty" maxLength:"255" doc:"node that has the copy, if several have one with its ID; defaults to node"`
	AnyCopy  bool   `json:"any_copy,omitempty" doc:"without backup and copy: if the volume's data is lost, take its newest copy of any kind"`

	control.PointSelector
}

func (s *Server) restoreRoutes(to router) {
	add(to, reading("list-volume-restores", "/v1/volumes/restores", "List volume restores from the last 24 hours, oldest first"), s.listRestores)
	add(to, acting("restore-volume", "/v1/volumes/restores", "Restore a volume from a backup or another copy"), s.restoreVolume)
	add(to, acting("plan-volume-restore", "/v1/volumes/restores/plan", "Show which copy a restore would use, and any newer ones"), s.planRestore)
	add(to, acting("cancel-volume-restore", "/v1/volumes/restores/cancel", "Cancel the restore of a volume"), s.cancelRestore)
	s.backupDownloadRoute(to)
	s.restoreFileRoute(to)
}

func (s *Server) listRestores(ctx context.Context, in *struct {
	Drills bool `query:"drills" doc:"list the restore drills in progress instead"`
}) (*body[[]Restore], error) {
	snap, restores := s.snapshot(ctx), []Restore{}
	if s.Backups != nil {
		for _, restore := range s.Backups.Restores() {
			if restore.Staging.Drill == in.Drills {
				restores = append(restores, status.RestoreOf(snap.Snapshot, restore))
			}
		}
	}
	return answer(restores)
}

func (s *Server) restoreRequest(in volumeRestoreBody) (control.RestoreRequest, error) {
	request := control.RestoreRequest{
		Volume: s.volumeID(in.Volume), Backup: in.Backup, SkipVerify: in.SkipVerify, AllowPreview: in.AllowPreview, Mask: in.Mask,
		Slots: swarm.NewSlotSet(swarm.SlotSet(in.Replicas).List()...), SkipPreStart: in.SkipPreStart, Copy: in.Copy, AnyCopy: in.AnyCopy,
	}
	if in.Backup != "" && in.Copy != "" {
		return request, Invalid("the request names both a backup and a copy", "set only one of them")
	}
	if copies.IsWindow(in.Backup) { // the list of backups has it
		request.Backup, request.Copy = "", in.Backup
	}
	if in.CopyNode != "" {
		node, err := s.node(in.CopyNode)
		if request.CopyNode = node.ID; err != nil {
			return request, err
		}
	}
	if in.From != "" {
		request.From = s.volumeID(in.From)
	}
	if in.Node == "" {
		return request, nil
	}
	node, err := s.node(in.Node)
	request.Node = node.ID
	return request, err
}

// restoreRequestAt is restoreRequest with the moment that the body selects, if any.
func (s *Server) restoreRequestAt(ctx context.Context, in volumeRestoreBody) (control.RestoreRequest, *control.PlannedPoint, error) {
	request, err := s.restoreRequest(in)
	if err != nil {
		return request, nil, err
	}
	source, target := s.stackOfVolume(cmp.Or(request.From, request.Volume)), s.stackOfVolume(request.Volume)
	point, err := s.resolvePoint(ctx, in.PointSelector, source)
	request.Point = point.Point()
	if undoesChange(point, source, target) {
		request.SkipPreStart = true
		noteSkippedMigrations(point, s.snapshot(ctx, target).Snapshot, target)
	}
	return request, point, err
}

func (s *Server) restoreVolume(ctx context.Context, in *struct{ Body volumeRestoreBody }) (*body[Restore], error) {
	request, _, err := s.restoreRequestAt(ctx, in.Body)
	if err != nil {
		return nil, err
	}
	restore, err := s.backups().BeginRestore(ctx, request, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, restore))
}

func (s *Server) planRestore(ctx context.Context, in *struct {
	Zone string `query:"zone" maxLength:"64" doc:"time zone of the description, such as Europe/Berlin; UTC if it is absent or unknown"`
	Body volumeRestoreBody
}) (*body[RestorePlan], error) {
	request, point, err := s.restoreRequestAt(ctx, in.Body)
	if err != nil {
		return nil, err
	}
	plan, err := s.backups().PlanRestore(ctx, request)
	if err != nil {
		return nil, err
	}
	snap := s.snapshot(ctx).Snapshot
	restore := status.RestoreOf(snap, plan.Restore)
	view := RestorePlan{Volume: restore.Volume, Node: restore.Node, Newer: []NewerCopy{}, Point: point, Masked: plan.Masked}
	if point == nil && plan.Copy.Kind == copies.Window { // its newest moment moves on
		view.Point = &control.PlannedPoint{Time: plan.Copy.Taken}
	}
	view.Replicas, view.Waits, view.Replaces = restore.Replicas, plan.Waits, snap.Hostname(plan.Replaces)
	if view.Backup, view.Copy = s.plannedSource(snap, plan.Copy); plan.Failover {
		view.Copy.FailoverFrom = string(plan.Copy.Record.Node)
	}
	for _, step := range plan.Next {
		next := RestoreStep{Replicas: string(step.Slots), Replaces: snap.Hostname(step.Replaces)}
		next.Backup, next.Copy = s.plannedSource(snap, step.Copy)
		view.Next = append(view.Next, next)
	}
	if request.Backup == "" && request.Copy == "" && point == nil {
		view.Note = restore.Note
	}
	for _, c := range plan.Newer {
		olderClientsKnow := c.Kind != copies.Aside && c.Kind != copies.Window
		if olderClientsKnow || request.AnyCopy || request.Copy != "" {
			view.Newer = append(view.Newer, newerCopy(snap, c))
		}
	}
	view.Warnings = restoreWarnings(snap, plan)
	zone, err := time.LoadLocation(in.Zone)
	if err != nil {
		zone = time.UTC
	}
	view.Description = view.Describe("would restore", snap.Now.In(zone))
	return answer(view)
}

// restoreWarnings names what a restore does besides replacing the data.
func restoreWarnings(snap status.Snapshot, plan control.PlannedRestore) (warnings []string) {
	for _, b := range snap.Backups {
		if b.Volume == plan.Restore.Volume && b.Ended.IsZero() {
			warnings = append(warnings, fmt.Sprintf("backup %s is running, and the restore cancels it", b.ID))
		}
	}
	if warning := plan.Restore.Staging.Warning; warning != "" {
		warnings = append(warnings, strings.Split(warning, "\n")...)
	}
	return warnings
}

// plannedSource returns the API view of what a restore reads: a backup, or else another copy.
func (s *Server) plannedSource(snap status.Snapshot, c copies.Copy) (status.Backup, *control.PlannedCopy) {
	if c.Kind == copies.Backup {
		return status.BackupOf(snap, c.Backup), nil
	}
	planned := &control.PlannedCopy{
		Volume: s.volumeName(c.Volume), ID: c.ID, Kind: string(c.Kind), Node: string(c.Node), Hostname: snap.Hostname(c.Node),
		Taken: c.Taken, Size: c.Size, Defect: string(c.Defect), Window: status.RecoveryWindowOf(c.Window),
	}
	if c.Kind == copies.Window {
		planned.Hostname = "target " + c.Target
	}
	return status.Backup{}, planned
}

func newerCopy(snap status.Snapshot, c copies.Copy) NewerCopy {
	newer := NewerCopy{Kind: string(c.Kind), ID: c.ID, Node: snap.Hostname(c.Node), Taken: &c.Taken, Reachable: c.Reachable}
	switch c.Kind {
	case copies.Live:
		newer.Kind, newer.Taken = "volume", nil
	case copies.Found:
		newer.Kind, newer.Taken = "unrecorded", nil
	case copies.Backup:
		newer.Backup = c.ID
	}
	return newer
}

func (s *Server) cancelRestore(ctx context.Context, in *struct{ Body volumeBackupBody }) (*body[Done], error) {
	if err := s.backups().CancelRestore(ctx, s.volumeID(in.Body.Volume), access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "canceled the restore of volume " + in.Body.Volume})
}
