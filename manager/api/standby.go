package api

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func isFormer(v swarm.KeptVolume) bool { return !v.Current() }

func (s *Server) syncVolume(ctx context.Context, in *struct{ Body volumeBody }) (*body[Done], error) {
	volume, err := s.volume(in.Body, isFormer)
	if err != nil {
		return nil, err
	}
	standby, err := s.volumes().SyncVolume(ctx, volume.ID, volume.Node)
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("synced volume %s to %s: sent %s, paused for %s",
		s.volumeName(volume.ID), s.hostname(standby.Node), bytesize.Text(standby.Sent), standby.Pause.Round(time.Millisecond))
	if standby.Relayed {
		text += "\nthe data went through the managers, because neither node can reach the other on port 23772/tcp"
	}
	if standby.Problem != "" {
		text += "\nwarning: " + standby.Problem
	}
	return answer(Done{Text: text})
}

type failoverBody struct {
	Volume   string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Node     string `json:"node,omitempty" maxLength:"255" doc:"ID or hostname of the volume's node; optional if only one node has the volume"`
	DryRun   bool   `json:"dryRun,omitempty" doc:"only describe what would happen"`
	Lossless bool   `json:"lossless,omitempty" doc:"refuse if any writes would be lost"`
}

func (s *Server) failOverVolume(ctx context.Context, in *struct{ Body failoverBody }) (*body[FailoverPlan], error) {
	volume, err := s.volume(volumeBody{Volume: in.Body.Volume, Node: in.Body.Node}, isFormer)
	if err != nil {
		return nil, err
	}
	options := control.FailoverOptions{DryRun: in.Body.DryRun, Lossless: in.Body.Lossless}
	plan, err := s.volumes().FailOverVolume(ctx, volume.ID, volume.Node, options, access.By(ctx))
	if err != nil {
		return nil, err
	}
	if !plan.Lossless {
		var ids []swarm.VolumeID
		for _, name := range plan.Volumes {
			ids = append(ids, s.volumeID(name))
		}
		plan.Warnings = append(plan.Warnings, s.snapshot(ctx).FailoverWarnings(ids, plan.Taken)...)
	}
	return answer(plan)
}

// removeCopy deletes a copy that has no volume record. It returns "" if the request names none.
func (s *Server) removeCopy(ctx context.Context, request volumeBody) (text string, err error) {
	if request.Node == "" {
		return "", nil
	}
	node, err := s.node(request.Node)
	if err != nil {
		return "", nil //nolint:nilerr // the caller reports that the volume was not found
	}
	id := s.volumeID(request.Volume)
	what, err := s.volumes().RemoveCopy(ctx, id, node.ID, access.By(ctx))
	if err != nil || what == "" {
		return "", err
	}
	text = fmt.Sprintf("removed %s of volume %s from %s", what, s.volumeName(id), s.hostname(node.ID))
	if _, stray := node.Description.Volumes.Find(id); !stray {
		text += "; a new copy is made unless you remove the service's standby policy"
	} else {
		text += "; the node keeps them for one day"
	}
	return text, nil
}
