package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Backup is a point-in-time copy of a volume.
type Backup = status.Backup

// Backups manages volume backups and restores.
type Backups interface {
	Backups() []swarm.Backup // sorted by volume, then oldest first
	// Begin starts a backup of the volume, or returns one that is already running. The returned
	// backup will include all data written before the call.
	Begin(ctx context.Context, volume swarm.VolumeID, by string) (swarm.Backup, error)
	RemoveBackup(ctx context.Context, volume swarm.VolumeID, backup, by string) error
	Restores() []swarm.Restore // in the same order as Backups
	// Restore starts restoring a volume from a backup. The backup defaults to the latest successful
	// one, and the destination node defaults to the volume's current node.
	Restore(ctx context.Context, volume swarm.VolumeID, backup string, to swarm.NodeID, by string) (swarm.Restore, error)
}

type (
	volumeBackupBody struct {
		Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	}
	removeBackupBody struct {
		Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
		Backup string `json:"backup" minLength:"1" maxLength:"64" doc:"backup ID"`
	}
)

var errNoBackups = Conflict("this manager does not support volume backups", "try another manager")

func (s *Server) backupRoutes(to router) {
	add(to, reading("list-volume-backups", "/v1/volumes/backups", "List volume backups, oldest first"), s.listBackups)
	add(to, acting("back-up-volume", "/v1/volumes/backups", "Back up a volume now"), s.backUpVolume)
	add(to, acting("cancel-volume-backup", "/v1/volumes/backups/cancel", "Cancel the running backup of a volume"), s.cancelBackup)
	add(to, acting("remove-volume-backup", "/v1/volumes/backups/remove", "Delete a backup"), s.removeBackup)
	s.stackDataRoutes(to)
}

func (s *Server) listBackups(ctx context.Context, in *struct {
	Volume  string `query:"volume" maxLength:"512" doc:"STACK/VOLUME; defaults to all volumes"`
	Refresh bool   `query:"refresh" doc:"read the backup targets again first, for at most 10 seconds"`
	Windows bool   `query:"windows" doc:"list the recovery windows of continuous backups too, after each volume's backups"`
}) (*warned[[]Backup], error) {
	list := &warned[[]Backup]{Body: []Backup{}}
	var volume swarm.VolumeID
	if in.Volume != "" {
		volume = s.volumeID(in.Volume)
	}
	if in.Refresh {
		list.Warning = s.refreshTargets(ctx, volume)
	}
	snap := s.snapshot(ctx)
	for _, backup := range snap.Backups {
		if volume == "" || volume == backup.Volume {
			list.Body = append(list.Body, status.BackupOf(snap.Snapshot, backup))
		}
	}
	if in.Windows {
		list.Body = append(list.Body, snap.WindowBackups(volume)...)
		slices.SortStableFunc(list.Body, func(a, b Backup) int { return strings.Compare(a.Volume, b.Volume) })
	}
	return list, nil
}

func (s *Server) backUpVolume(ctx context.Context, in *struct{ Body volumeBackupBody }) (*body[Backup], error) {
	if s.Backups == nil {
		return nil, errNoBackups
	}
	backup, err := s.Backups.Begin(ctx, s.volumeID(in.Body.Volume), access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.BackupOf(s.snapshot(ctx).Snapshot, backup))
}

func (s *Server) cancelBackup(ctx context.Context, in *struct{ Body volumeBackupBody }) (*body[Done], error) {
	backup, err := s.backups().CancelBackup(ctx, s.volumeID(in.Body.Volume), access.By(ctx))
	if err != nil {
		return nil, err
	}
	if backup.Good() {
		return answer(Done{Text: fmt.Sprintf("backup %s of volume %s finished before it could be canceled", backup.ID, in.Body.Volume)})
	}
	return answer(Done{Text: fmt.Sprintf("canceled backup %s of volume %s", backup.ID, in.Body.Volume)})
}

func (s *Server) removeBackup(ctx context.Context, in *struct{ Body removeBackupBody }) (*body[Done], error) {
	if s.Backups == nil {
		return nil, errNoBackups
	}
	if err := s.Backups.RemoveBackup(ctx, s.volumeID(in.Body.Volume), in.Body.Backup, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("deleted backup %s of volume %s", in.Body.Backup, in.Body.Volume)})
}

// refreshTargets reads a volume's backups on all targets again, and returns a one-line warning if that fails.
func (s *Server) refreshTargets(ctx context.Context, id swarm.VolumeID) (warning string) {
	switch err := s.backups().RefreshTargets(ctx, id); {
	case err == nil:
		return ""
	case access.CallerOf(ctx).Source != "": // the error names the endpoint
		return "a backup target cannot be read, so the list may be incomplete"
	default:
		return "the list may be incomplete: " + strings.Join(strings.Fields(err.Error()), " ")
	}
}

// warned is a response with a warning that the CLI prints.
type warned[T any] struct {
	Warning string `header:"Gitswarm-Warning" doc:"names the backup targets that could not be read"`
	Body    T
}
