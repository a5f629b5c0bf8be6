package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// AsideCopy is data of a volume that can be brought back.
type AsideCopy = status.AsideCopy

type asideQuery struct {
	Seeds bool `query:"seeds" doc:"include seeds, which can be purged but not brought back"`
}

type asideBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Node   string `json:"node,omitempty" maxLength:"255" doc:"ID or hostname of the node that has the data"`
	ID     string `json:"id,omitempty" maxLength:"64" doc:"selects one of several copies"`

	SkipPreStart bool `json:"skip_pre_start,omitempty" doc:"for an undo: do not run pre_start on the data"`
}

func (s *Server) undoRoutes(to router) {
	add(to, reading("list-aside", "/v1/volumes/aside", "List the data of volumes that is set aside, newest first"), s.listAside)
	add(to, acting("undo-volume", "/v1/volumes/undo", "Bring back data that was set aside; the list of restores shows progress"), s.undoVolume)
	add(to, acting("purge-aside", "/v1/volumes/aside/purge", "Delete data that was set aside"), s.purgeAside)
}

func (s *Server) listAside(ctx context.Context, in *asideQuery) (*body[[]AsideCopy], error) {
	if in.Seeds {
		return answer(s.snapshot(ctx).AsideCopiesAndSeeds())
	}
	return answer(s.snapshot(ctx).AsideCopies())
}

func (s *Server) asideRequest(in asideBody) (control.AsideRequest, error) {
	request := control.AsideRequest{Volume: s.volumeID(in.Volume), ID: in.ID, SkipPreStart: in.SkipPreStart}
	if in.Node == "" {
		return request, nil
	}
	node, err := s.node(in.Node)
	request.Node = node.ID
	return request, err
}

func (s *Server) undoVolume(ctx context.Context, in *struct{ Body asideBody }) (*body[Restore], error) {
	// Whoever uses a former name expects to fill a gap, not to replace the data of a running service.
	if name := s.volumeNames().Of(s.volumeID(in.Body.Volume)); name != swarm.NewExternalVolumeID(in.Body.Volume) {
		return nil, Conflict(fmt.Sprintf("volume %s has become %s, whose current data an undo would replace", in.Body.Volume, name.Shown()),
			"if `gitswarm volume ls` shows data that was set aside for it, undo it under the new name")
	}
	request, err := s.asideRequest(in.Body)
	if err != nil {
		return nil, err
	}
	restore, err := s.backups().BeginUndo(ctx, request, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, restore))
}

func (s *Server) purgeAside(ctx context.Context, in *struct{ Body asideBody }) (*body[Done], error) {
	if _, err := s.purge(ctx, in.Body); err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("purged the data of volume %s that was set aside", in.Body.Volume)})
}

func (s *Server) purge(ctx context.Context, in asideBody) (purged int, err error) {
	request, err := s.asideRequest(in)
	if err != nil {
		return 0, err
	}
	return s.backups().PurgeAside(ctx, request)
}

// undoHint explains how to bring back the data that a node is about to set aside. It must be called
// before the volume is deleted, and returns "" if there will be nothing to bring back.
func (s *Server) undoHint(id swarm.VolumeID, node swarm.NodeID) string {
	home, err := s.node(string(node))
	if err != nil || home.Description.Level < swarm.OwnershipLevel || lacksVolume(home.Description.Volumes, id) {
		return ""
	}
	command, elsewhere := "gitswarm volume undo "+s.volumeName(id), false
	for _, v := range s.View().Volumes() {
		elsewhere = elsewhere || v.ID == id && v.Node != node
	}
	if elsewhere {
		command += " --node " + s.hostname(node)
	}
	if home.State == swarm.NodeDown {
		return "\nonce " + s.hostname(node) + " is back, `" + command + "` brings that data back for a day"
	}
	return "\nto bring the data back within a day, run `" + command + "`"
}

// lacksVolume reports whether a node is known to have nothing of a volume, because no container has
// created its directory or the directory was lost.
func lacksVolume(report *swarm.VolumeReport, id swarm.VolumeID) bool {
	return report != nil && !report.Partial && !report.Awaited &&
		!slices.ContainsFunc(report.Copies, func(c swarm.VolumeCopy) bool { return c.ID == id }) &&
		!slices.ContainsFunc(report.Aside, func(c swarm.AsideCopy) bool { return c.Volume == id && c.Reason != swarm.AsideSeed })
}
