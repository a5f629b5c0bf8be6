package api

import (
	"context"
	"fmt"
	"path"
	"strings"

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
	text := fmt.Sprintf("abandoned host directory %s on %s: its services may start with an EMPTY directory; no file was deleted",
		request.Volume, s.hostname(id))
	for _, c := range records(s.View()).HostDirectories().Outdated(id) {
		line := "\n" + s.hostname(c.Node) + " may have older files in that directory; a service starts on them if no other node can run it"
		if c.Path == path.Clean(request.Volume) && !c.Empty && !strings.Contains(text, line) {
			text += line
		}
	}
	return answer(Done{Text: text})
}
