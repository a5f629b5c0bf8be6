package api

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) stopStack(ctx context.Context, in *stackParam) (*body[Done], error) {
	return s.setStopped(ctx, in.Stack, true, fmt.Sprintf("stopping %s; its volumes are kept → gitswarm start %[1]s", in.Stack))
}

func (s *Server) startStack(ctx context.Context, in *stackParam) (*body[Done], error) {
	return s.setStopped(ctx, in.Stack, false, "starting "+in.Stack)
}

func (s *Server) setStopped(ctx context.Context, name string, stopped bool, text string) (*body[Done], error) {
	stack, err := s.stack(ctx, name)
	if err != nil {
		return nil, err
	}
	record, _ := s.View().Stack(stack)
	switch {
	case stopped && record.IsStopped():
		text = name + " is already stopped"
	case !stopped && !record.IsStopped() && !record.IsIdle():
		text = name + " is not stopped"
	default:
		if err := s.stacks().SetStopped(ctx, stack, stopped, access.By(ctx)); err != nil {
			return nil, err
		}
	}
	return answer(Done{Text: text, Stacks: []string{name}})
}

// checkStarted refuses an operation that needs the stack's containers.
func (s *Server) checkStarted(stack swarm.StackName) error {
	if record, _ := s.View().Stack(stack); record.IsStopped() {
		return Conflict(string(stack)+" is stopped", "run `gitswarm start "+string(stack)+"` first")
	}
	return nil
}
