package api

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// directoryNamed returns the host directory that a request names by its path or its volume ID, or "". Only the ID names a stack.
func directoryNamed(name string) (dir string, stack swarm.StackName) {
	if path.IsAbs(name) {
		return path.Clean(name), ""
	}
	if dir, is := hostdir.PathOf(swarm.VolumeID(name)); is {
		return dir, swarm.ServiceID(name).Stack()
	}
	return "", ""
}

// refuseMove explains how the files of a host directory get to another node.
func (s *Server) refuseMove(ctx context.Context, dir string, request moveBody) error {
	remedy := "no service mounts it, so copy its files yourself"
	for _, v := range s.snapshot(ctx).VolumesOf() {
		if mounted, _ := directoryNamed(v.ID); mounted == dir && len(v.Services) > 0 {
			remedy = fmt.Sprintf("stop its stack, run `gitswarm volume backup %[1]s`, then `gitswarm volume restore %[1]s --node %[2]s`", request.Volume, request.To)
		}
	}
	return Conflict("host directory "+dir+" cannot be moved", remedy)
}

// abandonDirectory is releaseVolume for a host directory.
func (s *Server) abandonDirectory(ctx context.Context, request volumeBody) (*body[Done], error) {
	dir, stack := directoryNamed(request.Volume)
	node := swarm.Node{ID: swarm.NodeID(request.Node)}
	isClaimed := func(c hostdir.Claim) bool { return c.Node == node.ID } // the node may have been removed
	if request.Node != "" && !slices.ContainsFunc(records(s.View()).HostDirectories(), isClaimed) {
		var err error
		if node, err = s.node(request.Node); err != nil {
			return nil, err
		}
	}
	directories := extend[backend.HostDirectories](s.Volumes, backend.Unsupported{})
	id, err := directories.AbandonDirectory(ctx, dir, node.ID, access.By(ctx))
	if err != nil {
		return nil, err
	}
	for _, c := range records(s.View()).HostDirectories() { // the ID also stands for the directories in it
		if isPart := c.VolumeName() == hostdir.VolumeID(stack, dir) && c.Path != dir; isPart && c.Node == id && !c.Released {
			if _, err := directories.AbandonDirectory(ctx, c.Path, id, access.By(ctx)); err != nil {
				return nil, err
			}
		}
	}
	text := fmt.Sprintf("abandoned host directory %s on %s: its services may start with an EMPTY directory; no file was deleted",
		dir, s.hostname(id))
	for _, c := range records(s.View()).HostDirectories().Outdated(id) {
		line := "\n" + s.hostname(c.Node) + " may have older files in that directory; a service starts on them if no other node can run it"
		if _, removed := s.node(string(c.Node)); removed == nil && c.Path == dir && !c.Empty && !c.Superseded && !strings.Contains(text, line) {
			text += line
		}
	}
	return answer(Done{Text: text})
}

// adoptDirectory is adoptVolume for the path of a host directory.
func (s *Server) adoptDirectory(ctx context.Context, dir hostdir.Directory, stack swarm.StackName) (*body[Done], error) {
	adoption, err := extend[backend.HostDirectories](s.Volumes, backend.Unsupported{}).AdoptDirectory(ctx, dir, stack, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("%s now uses the files in %s on %s", adoption.Services[0].Stack(), dir.Path, s.hostname(dir.Node))
	for _, node := range adoption.Replaces {
		text += fmt.Sprintf("\nabandoned its data in %s on %s; no file was deleted", dir.Path, s.hostname(node))
	}
	return answer(Done{Text: text})
}
