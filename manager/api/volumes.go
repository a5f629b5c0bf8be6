package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

type volumeBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Node   string `json:"node,omitempty" maxLength:"255" doc:"node ID or hostname; optional if only one node has the volume"`
}

func (s *Server) volumeRoutes(to router) {
	add(to, reading("list-volumes", "/v1/volumes", "List named volumes and their nodes"), s.listVolumes)
	add(to, reading("list-volume-copies", "/v1/volumes/copies", "List every copy of a volume's data, newest first"), s.listCopies)
	add(to, acting("release-volume", "/v1/volumes/release", "Release a volume so that its replicas can start on another node"), s.releaseVolume)
	add(to, acting("remove-volume", "/v1/volumes/remove", "Remove a volume that no stack uses"), s.removeVolume)
	add(to, acting("create-volume", "/v1/volumes/create", "Create an external volume"), s.createVolume)
	add(to, acting("move-volume", "/v1/volumes/move", "Move a volume to another node; the volume list shows progress"), s.moveVolume)
	add(to, acting("adopt-volume", "/v1/volumes/adopt", "Adopt existing files on a node as the volume"), s.adoptVolume)
	add(to, acting("stop-move", "/v1/volumes/stop-move", "Cancel a volume move"), s.stopMove)
	add(to, acting("sync-volume", "/v1/volumes/sync", "Update a volume's standby copy now"), s.syncVolume)
	add(to, acting("fail-over-volume", "/v1/volumes/failover", "Start a volume's services from its standby copy; the volume list shows progress"), s.failOverVolume)
	s.undoRoutes(to)
}

type newVolumeBody struct {
	Name       string            `json:"name" minLength:"1" maxLength:"255" doc:"name that stacks refer to with external: true"`
	Node       string            `json:"node,omitempty" maxLength:"255" doc:"node ID or hostname; defaults to the least loaded node"`
	DriverOpts map[string]string `json:"driver_opts,omitempty" maxProperties:"10" doc:"type, o and device, as in a Compose file"`
}

func (s *Server) createVolume(ctx context.Context, in *struct{ Body newVolumeBody }) (*body[Done], error) {
	var node swarm.Node
	if in.Body.Node != "" {
		var err error
		if node, err = s.node(in.Body.Node); err != nil {
			return nil, err
		}
	}
	name, err := s.nameToChange(ctx, swarm.ShareVolume, in.Body.Name)
	if err != nil {
		return nil, err
	}
	created, err := s.volumes().CreateVolume(ctx, name, node.ID, in.Body.DriverOpts, access.By(ctx))
	if err != nil {
		return nil, err
	}
	if created.Mount != nil {
		return answer(Done{Text: fmt.Sprintf("created volume %s, backed by %s on each node that mounts it", s.volumeName(created.ID), created.Mount.Source)})
	}
	return answer(Done{Text: fmt.Sprintf("created volume %s on %s", s.volumeName(created.ID), s.hostname(created.Node))})
}

type moveBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	From   string `json:"from,omitempty" maxLength:"255" doc:"node ID or hostname; optional if only one node has the volume"`
	To     string `json:"to" minLength:"1" maxLength:"255" doc:"node ID or hostname"`
	Slot   int    `json:"slot,omitempty" minimum:"0" doc:"move only this replica's data; others that use the same copy stay"`
}

func (s *Server) moveVolume(ctx context.Context, in *struct{ Body moveBody }) (*body[Done], error) {
	if dir, _ := directoryNamed(in.Body.Volume); dir != "" {
		return nil, s.refuseMove(ctx, dir, in.Body)
	}
	to, err := s.node(in.Body.To)
	if err != nil {
		return nil, err
	}
	var from swarm.Node
	if in.Body.From != "" {
		if from, err = s.node(in.Body.From); err != nil {
			return nil, err
		}
	}
	moved, err := s.volumes().MoveSlot(ctx, s.volumeID(in.Body.Volume), in.Body.Slot, from.ID, to.ID, access.By(ctx))
	if err != nil {
		return nil, err
	}
	names := make([]string, len(moved))
	for i, id := range moved {
		names[i] = s.volumeName(id)
	}
	text := "volume " + names[0] + " is"
	if len(names) > 1 {
		text = "volumes " + strings.Join(names, " and ") + ", which are mounted together, are"
	}
	return answer(Done{Text: text + " moving to " + s.hostname(to.ID)})
}

func (s *Server) stopMove(ctx context.Context, in *struct{ Body volumeBody }) (*body[Done], error) {
	var from swarm.Node
	if in.Body.Node != "" {
		var err error
		if from, err = s.node(in.Body.Node); err != nil {
			return nil, err
		}
	}
	id, services := s.volumeID(in.Body.Volume), "are restarting"
	if slices.ContainsFunc(s.View().Volumes(), func(v swarm.KeptVolume) bool {
		hold := ownership.HoldOn(v, nil)
		return v.ID == id && cmp.Or(from.ID, v.Node) == v.Node && hold.Operation == ownership.Move && !hold.Exclusive
	}) {
		services = "keep running"
	}
	if err := s.volumes().StopMoveFrom(ctx, id, from.ID, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("canceled the move of volume %s; it stays on its node and its services %s", in.Body.Volume, services)})
}

func (s *Server) listVolumes(ctx context.Context, in *struct {
	Sizes bool `query:"sizes" doc:"ask the nodes for the sizes of the volumes"`
}) (*body[[]Volume], error) {
	snap := s.snapshot(ctx)
	if in.Sizes {
		snap = s.withSizes(ctx, snap)
	}
	return answer(append(snap.VolumesOf(), snap.UnrecordedVolumes()...))
}

type adoptBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME, or the absolute path of a host directory"`
	Node   string `json:"node" minLength:"1" maxLength:"255" doc:"ID or hostname of the node that has the files"`
	Stack  string `json:"stack,omitempty" maxLength:"255" doc:"stack that gets a host directory, if several use its path"`
}

func (s *Server) adoptVolume(ctx context.Context, in *struct{ Body adoptBody }) (*body[Done], error) {
	node, err := s.node(in.Body.Node)
	if err != nil { // a node that has rejoined shares its hostname with its former self
		up := slices.DeleteFunc(slices.Clone(s.View().Nodes()), func(n swarm.Node) bool { return n.State == swarm.NodeDown })
		if rejoined, upErr := nodeNamed(up, in.Body.Node); upErr == nil {
			node, err = rejoined, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if dir, stack := directoryNamed(in.Body.Volume); dir != "" {
		return s.adoptDirectory(ctx, hostdir.Directory{Node: node.ID, Path: dir}, cmp.Or(swarm.StackName(in.Body.Stack), stack))
	}
	previous, err := s.volumes().AdoptVolume(ctx, s.volumeID(in.Body.Volume), node.ID, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("volume %s now uses the files on %s", in.Body.Volume, s.hostname(node.ID))
	if s.isMember(previous) {
		text += fmt.Sprintf("; %s keeps its old copy for one day", s.hostname(previous)) + s.undoHint(s.volumeID(in.Body.Volume), previous)
	}
	return answer(Done{Text: text})
}

func (s *Server) releaseVolume(ctx context.Context, in *struct{ Body volumeBody }) (*body[Done], error) {
	if dir, _ := directoryNamed(in.Body.Volume); dir != "" {
		return s.abandonDirectory(ctx, in.Body)
	}
	if text, err := s.confirmEmpty(ctx, in.Body); err != nil {
		return nil, err
	} else if text != "" {
		return answer(Done{Text: text})
	}
	volume, err := s.volume(in.Body, isFormer)
	if err != nil {
		return nil, err
	}
	view := s.View()
	old, hasOldCopy := volume.Former(view.Volumes())
	hint, known := s.undoHint(volume.ID, volume.Node), s.snapshot(ctx).RestoreHint(volume)
	if err := s.Volumes.ReleaseVolume(ctx, volume.ID, volume.Node, access.By(ctx)); err != nil {
		return nil, err
	}
	if hasOldCopy && s.isMember(old.Node) {
		return answer(Done{Text: fmt.Sprintf("volume %s reverted to its old copy on %s, from %s ago when it moved to %s; abandon it again to start with an empty volume",
			s.volumeName(volume.ID), s.hostname(old.Node), Ago(view.Now().Sub(old.Move.Ended)), s.hostname(volume.Node))})
	}
	text := fmt.Sprintf("abandoned volume %s: its replicas may start on another node with an EMPTY volume", s.volumeName(volume.ID))
	if s.isMember(volume.Node) {
		text += fmt.Sprintf("; %s keeps the old data for one day", s.hostname(volume.Node)) + hint
	}
	if known != "" {
		text += "\n" + known
	}
	return answer(Done{Text: text})
}

type removeVolumeBody struct {
	Volume string `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Node   string `json:"node,omitempty" maxLength:"255" doc:"node ID or hostname; optional if only one node has the volume"`
	Purge  bool   `json:"purge,omitempty" doc:"delete the data at once, together with any that was set aside before"`
}

func (s *Server) removeVolume(ctx context.Context, in *struct{ Body removeVolumeBody }) (*body[Done], error) {
	request := volumeBody{Volume: in.Body.Volume, Node: in.Body.Node}
	text, hint, err := s.removeData(ctx, request, in.Body.Purge)
	if !in.Body.Purge && err == nil {
		return answer(Done{Text: text + hint})
	}
	if failure, ok := errors.AsType[*Failure](err); !in.Body.Purge || err != nil && (!ok || failure.Status != http.StatusNotFound) {
		return nil, err
	}
	purged, purgeErr := s.purge(ctx, asideBody{Volume: request.Volume, Node: request.Node})
	if purgeErr != nil || err != nil && purged == 0 {
		return nil, cmp.Or(purgeErr, err)
	}
	return answer(Done{Text: cmp.Or(text, "purged the data of volume "+request.Volume+" that was set aside")})
}

// removeData deletes a volume, or a copy without a record. It also returns how to undo that.
func (s *Server) removeData(ctx context.Context, request volumeBody, purge bool) (text, hint string, err error) {
	if dir, _ := directoryNamed(request.Volume); dir != "" && !purge {
		return "", "", Conflict("gitswarm never deletes the files of host directory "+dir,
			"to forget it, run `gitswarm volume abandon "+request.Volume+"`, then delete the files on its node")
	}
	volume, err := s.volume(request, s.isReplaced)
	if err != nil {
		text, copyErr := s.removeCopy(ctx, request)
		if text == "" {
			return "", "", cmp.Or(copyErr, err)
		}
		return text, "", nil
	}
	if purge && !volume.Dropped.IsZero() { // it is being set aside
		return "", "", nil
	}
	remove := s.Volumes.RemoveVolume
	if purge {
		remove = s.volumes().PurgeVolume
	}
	if !volume.Moved() {
		hint = s.undoHint(volume.ID, volume.Node)
	}
	if err := remove(ctx, volume.ID, volume.Node, access.By(ctx)); err != nil {
		return "", "", err
	}
	return fmt.Sprintf("removed volume %s from %s", s.volumeName(volume.ID), s.hostname(volume.Node)), hint, nil
}

// isReplaced reports whether a record only awaits its node's cleanup, and the volume has gone on elsewhere.
func (s *Server) isReplaced(old swarm.KeptVolume) bool {
	return !old.Dropped.IsZero() && slices.ContainsFunc(s.View().Volumes(), func(v swarm.KeptVolume) bool { return v.ID == old.ID && v.Current() })
}

func (s *Server) volumeNames() ownership.Names { return records(s.View()).VolumeNames() }

// volumeID returns the volume that a request names. A former name works too.
func (s *Server) volumeID(name string) swarm.VolumeID {
	return s.volumeNames().Resolve(swarm.NewExternalVolumeID(name))
}

func (s *Server) volumeName(id swarm.VolumeID) string { return s.volumeNames().Of(id).Shown() }

// isMember reports whether a node is still in the cluster.
func (s *Server) isMember(id swarm.NodeID) bool {
	return slices.ContainsFunc(s.View().Nodes(), func(n swarm.Node) bool { return n.ID == id })
}

// volume returns the one volume that a request refers to. If several nodes have a copy, the
// optional exclude function rules out copies.
func (s *Server) volume(request volumeBody, exclude func(swarm.KeptVolume) bool) (swarm.KeptVolume, error) {
	view := s.View()
	id, snap := s.volumeID(request.Volume), Snapshot{Nodes: view.Nodes()}
	var found []swarm.KeptVolume
	for _, volume := range view.Volumes() {
		if volume.ID != id {
			continue
		}
		listed, hostname := true, snap.Hostname(volume.Node)
		if volume.Node != "" && !s.isMember(volume.Node) {
			listed, hostname = volume.Current(), removal.Hostname
		}
		if request.Node == string(volume.Node) || listed && (request.Node == "" || request.Node == hostname) {
			found = append(found, volume)
		}
	}
	if exclude != nil && len(found) > 1 {
		found = slices.DeleteFunc(found, exclude)
	}
	switch len(found) {
	case 0:
		return swarm.KeptVolume{}, NotFound(fmt.Sprintf("volume %q not found", request.Volume), "run `gitswarm volume ls` to list volumes")
	case 1:
		return found[0], nil
	}
	return swarm.KeptVolume{}, Conflict(fmt.Sprintf("%d nodes have a volume named %s", len(found), request.Volume), "choose one with --node")
}
