package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) stopStack(ctx context.Context, in *stackParam) (*body[Done], error) {
	return s.setStopped(ctx, in.Stack, true, fmt.Sprintf("stopping %s; its volumes are kept → gitswarm start %[1]s", in.Stack))
}

func (s *Server) startStack(ctx context.Context, in *stackParam) (*body[Done], error) {
	before := s.View()
	done, err := s.setStopped(ctx, in.Stack, false, "starting "+in.Stack)
	if record, _ := before.Stack(swarm.StackName(in.Stack)); err == nil && record.IsStopped() {
		done.Body.Change = pendingFix(record, records(before)).String()
	}
	return done, err
}

// pendingFix returns the open change that is to replace a stack's failed or paused rollout, or zero. Its outcome
// is that of a start. Any other stack starts with its accepted revision, even if a newer commit has to wait.
func pendingFix(record swarm.StackRecord, changes changelog.Reader) changelog.ID {
	if changelog.OfPhase(record.Rollout.Phase, "").Outcome != changelog.Failed {
		return 0
	}
	for _, change := range slices.Backward(changes.OpenChanges(record.Name)) {
		if part := change.Part(record.Name); len(part.Services) == 0 && !part.Removes {
			return change.ID
		}
	}
	return 0
}

func (s *Server) setStopped(ctx context.Context, name string, stopped bool, text string) (*body[Done], error) {
	stack, err := s.stack(ctx, name)
	if err != nil {
		return nil, err
	}
	record, _ := s.View().Stack(stack)
	switch {
	case stopped && record.IsStopped() && record.Stop.Restore == "":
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
