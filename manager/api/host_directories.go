package api

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// abandonDirectory is releaseVolume for the path of a host directory.
func (s *Server) abandonDirectory(ctx context.Context, request volumeBody) (*body[Done], error) {
	var node swarm.Node
	if request.Node != "" {
		var err error
		if node, err = s.node(request.Node); err != nil {
			return nil, err
		}
	}
	id, err := extend[backend.HostDirectories](s.Volumes, backend.Unsupported{}).AbandonDirectory(ctx, request.Volume, node.ID, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("abandoned host directory %s on %s: its services may start with an EMPTY directory; no file was deleted",
		request.Volume, s.hostname(id))})
}
