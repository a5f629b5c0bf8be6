package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) resume(ctx context.Context, in *stackParam) (*body[Done], error) {
	record, why, remedy := s.withoutSource(swarm.StackName(in.Stack))
	text := in.Stack + " is syncing from its repository again"
	if why != "" {
		text = in.Stack + " is no longer suspended, but no commit is deployed: " + why + "; " + remedy
	}
	return s.applyToStack(ctx, in.Stack, nil, text, func(stack swarm.StackName) error {
		if why != "" && record.Suspended == "" {
			return Conflict("resume "+in.Stack+": "+why, remedy)
		}
		return s.Stacks.Resume(ctx, stack, access.By(ctx))
	})
}

// checkRetry refuses a retry that only a source could act on, if the stack has none.
func (s *Server) checkRetry(stack swarm.StackName) error {
	if record, why, remedy := s.withoutSource(stack); why != "" && status.NothingToRetry(record) {
		return Conflict("retry "+string(stack)+": nothing has failed, and "+why, remedy)
	}
	return nil
}

func (s *Server) withoutSource(stack swarm.StackName) (record swarm.StackRecord, why, remedy string) {
	view := s.View()
	record, _ = view.Stack(stack)
	why, remedy = Snapshot{Sources: view.Sources()}.WithoutSource(record)
	return record, why, remedy
}
