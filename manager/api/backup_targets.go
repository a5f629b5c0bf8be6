package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/manager/api/access"
)

func (s *Server) backupTargetRoutes(to router) {
	add(to, reading("list-backup-targets", "/v1/backup-targets", "List backup targets, without their credentials"), s.listBackupTargets)
	add(to, acting("set-backup-target", "/v1/backup-targets", "Add or update a backup target; access is verified first"), s.setBackupTarget)
	add(to, acting("get-backup-key", "/v1/backup-targets/{target}/key", "Get the key that decrypts a target's backups"), s.getBackupKey)
	add(to, huma.Operation{
		OperationID: "remove-backup-target", Method: http.MethodDelete, Path: "/v1/backup-targets/{target}",
		Summary: "Remove a backup target and its key; the bucket is not changed", DefaultStatus: http.StatusOK,
	}, s.removeBackupTarget)
}

func (s *Server) listBackupTargets(context.Context, *none) (*body[[]BackupTarget], error) {
	targets := []BackupTarget{}
	for _, usage := range s.backups().BackupTargets().List() {
		t := usage.Target
		target := BackupTarget{
			Name: t.Name, URL: usage.URL, Endpoint: t.Location.Endpoint, Region: t.Location.Region, Recipient: t.Recipient,
			Default: t.Default, ReadOnly: t.ReadOnly, PulledImages: t.PulledImages, Created: t.Created,
			Backups: usage.Backups, Size: usage.Size, Pending: usage.Pending, Problem: usage.Problem,
		}
		if t.StateInterval != 0 {
			target.StateInterval = t.StateInterval.String()
		}
		if !usage.State.Taken.IsZero() {
			target.StateBackup = &usage.State.Taken
		}
		targets = append(targets, target)
	}
	return answer(targets)
}

func (s *Server) setBackupTarget(ctx context.Context, in *struct{ Body BackupTargetRequest }) (*body[BackupTargetResponse], error) {
	r := in.Body
	change := control.BackupTargetChange{
		Name: r.Name, URL: r.URL, Key: r.Key, Endpoint: r.Endpoint, Region: r.Region, Authority: []byte(r.Authority),
		AccessKey: r.AccessKey, SecretKey: r.SecretKey, Default: r.Default, ReadOnly: r.ReadOnly, TakeOver: r.TakeOver,
		PulledImages: r.PulledImages,
	}
	if (r.AccessKey == "") != (r.SecretKey == "") {
		return nil, Invalid("an access key and its secret key must be set together", "")
	}
	if r.StateInterval != "" {
		interval, err := duration.Parse(r.StateInterval, time.Second)
		if err != nil {
			return nil, Invalid(fmt.Sprintf("invalid state interval %q", r.StateInterval), "use a duration such as 15m or 1d")
		}
		change.StateInterval = &interval
	}
	result, err := s.backups().BackupTargets().Set(ctx, change, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(BackupTargetResponse{Text: describeBackupTarget(result, r.URL != ""), Key: result.GeneratedKey, Imported: result.Imported})
}

func describeBackupTarget(result control.BackupTargetResult, added bool) string {
	target := result.Target
	lines := []string{"added backup target " + target.Name}
	switch {
	case !added:
		lines[0] = "updated backup target " + target.Name
	case target.ReadOnly:
		lines[0] += " (read-only)"
	case target.Default:
		lines[0] += "; the newest backups and all future ones go there unless a service names another target"
	default:
		lines[0] += "; use it with x-gitswarm.backup.target: " + target.Name
	}
	if result.Lock > 0 {
		lines = append(lines, fmt.Sprintf("The bucket locks new objects for %.0f hours, so no backup is deleted earlier.", result.Lock.Hours()))
	}
	if result.Imported > 0 {
		lines = append(lines, fmt.Sprintf("Volume backups found on the target: %d. See `gitswarm backup ls`.", result.Imported))
	}
	if result.Warning != "" {
		lines = append(lines, "warning: "+result.Warning)
	}
	return strings.Join(lines, "\n")
}

func (s *Server) getBackupKey(ctx context.Context, in *struct {
	Target string `path:"target" maxLength:"63"`
}) (*body[BackupKey], error) {
	key, err := s.backups().BackupTargets().Key(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	return answer(BackupKey{Key: key})
}

func (s *Server) removeBackupTarget(ctx context.Context, in *struct {
	Target string `path:"target" maxLength:"63"`
	Force  bool   `query:"force" doc:"remove it even if it holds backups"`
}) (*body[Done], error) {
	stranded, err := s.backups().BackupTargets().Remove(ctx, in.Target, in.Force, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text, hasDefault := "removed backup target "+in.Target+"; its backups remain in the bucket", false
	for _, usage := range s.backups().BackupTargets().List() {
		hasDefault = hasDefault || usage.Target.Default
	}
	if len(stranded) > 0 {
		text += "\nwarning: only that target had the newest backup of " + strings.Join(stranded, ", ") +
			"; make new ones with `gitswarm volume backup`, or add the target again with its key"
	}
	if !hasDefault {
		text += "\nThere is no default target now, so backups stay in the cluster unless a service names a target."
	}
	return answer(Done{Text: text})
}
