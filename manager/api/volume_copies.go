package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/status"
)

func (s *Server) listCopies(ctx context.Context, in *struct {
	Volume string `query:"volume" maxLength:"512" doc:"STACK/VOLUME; it may have been deleted"`
	Node   string `query:"node" maxLength:"255" doc:"ID or hostname of a node, to list its copies of all volumes instead"`
}) (*body[[]status.VolumeCopy], error) {
	if (in.Volume == "") == (in.Node == "") {
		return nil, Invalid("the request must name either a volume or a node", "pass the parameter volume or node")
	}
	if in.Volume != "" {
		return answer(s.snapshot(ctx).CopiesOf(s.volumeID(in.Volume)))
	}
	node, err := s.node(in.Node)
	if err != nil {
		return nil, err
	}
	return answer(s.snapshot(ctx).CopiesOn(node.ID))
}
