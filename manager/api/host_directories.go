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

// abandonDirectory is releaseVolume for the path of a host directory.
func (s *Server) abandonDirectory(ctx context.Context, request volumeBody) (*body[Done], error) {
	node := swarm.Node{ID: swarm.NodeID(request.Node)}
	isClaimed := func(c hostdir.Claim) bool { return c.Node == node.ID } // the node may have been removed
	if request.Node != "" && !slices.ContainsFunc(records(s.View()).HostDirectories(), isClaimed) {
		var err error
		if node, err = s.node(request.Node); err != nil {
			return nil, err
		}
	}
	id, err := extend[backend.HostDirectories](s.Volumes, backend.Unsupported{}).AbandonDirectory(ctx, request.Volume, node.ID, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("abandoned host directory %s on %s: its services may start with an EMPTY directory; no file was deleted",
		request.Volume, s.hostname(id))
	for _, c := range records(s.View()).HostDirectories().Outdated(id) {
		line := "\n" + s.hostname(c.Node) + " may have older files in that directory; a service starts on them if no other node can run it"
		if _, removed := s.node(string(c.Node)); removed == nil && c.Path == path.Clean(request.Volume) && !c.Empty && !c.Superseded && !strings.Contains(text, line) {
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
