package api

import (
	"context"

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
}

func (s *Server) restoreRoutes(to router) {
	add(to, reading("list-volume-restores", "/v1/volumes/restores", "List volume restores from the last 24 hours, oldest first"), s.listRestores)
	add(to, acting("restore-volume", "/v1/volumes/restores", "Restore a volume from a backup"), s.restoreVolume)
}

func (s *Server) listRestores(ctx context.Context, _ *none) (*body[[]Restore], error) {
	snap, restores := s.snapshot(ctx), []Restore{}
	if s.Backups != nil {
		for _, restore := range s.Backups.Restores() {
			restores = append(restores, status.RestoreOf(snap.Snapshot, restore))
		}
	}
	return answer(restores)
}

func (s *Server) restoreVolume(ctx context.Context, in *struct{ Body volumeRestoreBody }) (*body[Restore], error) {
	if s.Backups == nil {
		return nil, errNoBackups
	}
	var node swarm.NodeID
	if in.Body.Node != "" {
		found, err := s.node(in.Body.Node)
		if err != nil {
			return nil, err
		}
		node = found.ID
	}
	restore, err := s.Backups.Restore(ctx, swarm.NewExternalVolumeID(in.Body.Volume), in.Body.Backup, node, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, restore))
}
