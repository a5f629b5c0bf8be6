package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// backupVerifier is the part of Backups that runs restore drills.
type backupVerifier interface {
	Verify(ctx context.Context, volume swarm.VolumeID, backup, by string) (swarm.Restore, error)
}

type verifyBackupBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Backup string `json:"backup,omitempty" maxLength:"64" doc:"backup ID; defaults to the latest successful backup"`
}

func (s *Server) drillRoutes(to router) {
	add(to, acting("verify-volume-backup", "/v1/volumes/backups/verify", "Test a backup by restoring it into a scratch copy"), s.verifyBackup)
}

func (s *Server) verifyBackup(ctx context.Context, in *struct{ Body verifyBackupBody }) (*body[Restore], error) {
	verifier, ok := s.Backups.(backupVerifier)
	if !ok {
		return nil, errNoBackups
	}
	drill, err := verifier.Verify(ctx, s.volumeID(in.Body.Volume), in.Body.Backup, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, drill))
}
