package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
)

type verifyBackupBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Backup string `json:"backup,omitempty" maxLength:"64" doc:"backup ID; defaults to the latest successful backup"`
}

func (s *Server) drillRoutes(to router) {
	add(to, acting("verify-volume-backup", "/v1/volumes/backups/verify", "Test a backup by restoring it into a scratch copy"), s.verifyBackup)
	s.openCopyRoute(to)
}

func (s *Server) verifyBackup(ctx context.Context, in *struct{ Body verifyBackupBody }) (*body[Restore], error) {
	drill, err := s.backups().Verify(ctx, s.volumeID(in.Body.Volume), in.Body.Backup, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, drill))
}
