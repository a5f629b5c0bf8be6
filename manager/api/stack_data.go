package api

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	stackBackupBody struct {
		Stack     string `json:"stack" minLength:"1" maxLength:"255"`
		Temporary bool   `json:"temporary,omitempty" doc:"stop no service, and delete the backups once another stack was restored from them"`
		DryRun    bool   `json:"dry_run,omitempty" doc:"only report what would be backed up and stopped"`
	}
	stackRestoreBody struct {
		Stack string `json:"stack" minLength:"1" maxLength:"255"`
		From  string `json:"from,omitempty" maxLength:"255" pattern:"^[^/]*$" doc:"stack whose backups are restored; defaults to stack"`
		ID    string `json:"id,omitempty" maxLength:"64" doc:"ID of a backup of the whole stack, or of a restore to undo; defaults to each volume's latest backup"`

		SkipVerify   bool `json:"skip_verify,omitempty" doc:"switch to the restored data without starting any service on it first"`
		SkipPreStart bool `json:"skip_pre_start,omitempty" doc:"do not run pre_start steps and one-shot services again"`
		AllowPreview bool `json:"allow_preview,omitempty" doc:"allow restoring another stack's backups into a preview"`
		Mask         bool `json:"mask,omitempty" doc:"with from: mask each volume, and skip those without a mask unless a grant releases them"`
		DryRun       bool `json:"dry_run,omitempty" doc:"only report what would be restored"`

		control.PointSelector
	}
)

func (s *Server) stackDataRoutes(to router) {
	add(to, acting("back-up-stack", "/v1/volumes/backups/stack", "Back up all volumes of a stack together, and wait for the result"), s.backUpStack)
	add(to, acting("restore-stack", "/v1/volumes/restores/stack", "Restore all volumes of a stack together; the list of restores shows progress"), s.restoreStack)
}

func (s *Server) stackData() backend.StackData {
	return extend[backend.StackData](s.Backups, backend.Unsupported{})
}

func (s *Server) backUpStack(ctx context.Context, in *struct{ Body stackBackupBody }) (*body[control.StackBackup], error) {
	stack, err := s.stack(ctx, in.Body.Stack)
	if err != nil {
		return nil, err
	}
	request := control.StackBackupRequest{Stack: stack, Temporary: in.Body.Temporary, DryRun: in.Body.DryRun}
	backup, err := s.stackData().BackUpStack(ctx, request, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(backup)
}

func (s *Server) restoreStack(ctx context.Context, in *struct{ Body stackRestoreBody }) (*body[control.StackRestore], error) {
	stack, err := s.stack(ctx, in.Body.Stack)
	if err != nil {
		return nil, err
	}
	if in.Body.ID != "" && in.Body.PointSelector != (control.PointSelector{}) {
		return nil, Invalid("the request names both a backup and a point in time", "set only one of them")
	}
	source := cmp.Or(swarm.StackName(in.Body.From), stack)
	point, err := s.resolvePoint(ctx, in.Body.PointSelector, source)
	if err != nil {
		return nil, err
	}
	if undoesChange(point, source, stack) {
		in.Body.SkipPreStart = true
		noteSkippedMigrations(point, s.snapshot(ctx, stack).Snapshot, stack)
	}
	restore, err := s.stackData().RestoreStack(ctx, control.StackRestoreRequest{
		Stack: stack, From: swarm.StackName(in.Body.From), ID: in.Body.ID, DryRun: in.Body.DryRun, Mask: in.Body.Mask,
		SkipVerify: in.Body.SkipVerify, SkipPreStart: in.Body.SkipPreStart, AllowPreview: in.Body.AllowPreview, Point: point.Point(),
	}, access.By(ctx))
	if err != nil {
		return nil, err
	}
	restore.Point = point
	return answer(restore)
}
