package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/status"
)

func (s *Server) listCopies(ctx context.Context, in *struct {
	Volume string `query:"volume" maxLength:"512" doc:"STACK/VOLUME; it may have been deleted"`
	Node   string `query:"node" maxLength:"255" doc:"ID or hostname of a node, to list its copies of all volumes instead"`
}) (*warned[[]status.VolumeCopy], error) {
	if (in.Volume == "") == (in.Node == "") {
		return nil, Invalid("the request must name either a volume or a node", "pass the parameter volume or node")
	}
	if in.Volume != "" {
		id := s.volumeID(in.Volume)
		warning := s.refreshTargets(ctx, id)
		return &warned[[]status.VolumeCopy]{warning, s.withSizes(ctx, s.snapshot(ctx)).CopiesOf(id)}, nil
	}
	node, err := s.node(in.Node)
	if err != nil {
		return nil, err
	}
	return &warned[[]status.VolumeCopy]{Body: s.snapshot(ctx).CopiesOn(node.ID)}, nil
}
