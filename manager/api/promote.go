package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// promoter is a Rollouts that supports canaries.
type promoter interface {
	Promote(ctx context.Context, stack swarm.StackName, services []string, by string) ([]string, error)
}

func (s *Server) promote(ctx context.Context, in *onStack[someServices]) (*body[Done], error) {
	stack, err := s.stack(ctx, in.Stack, in.Body.Services...)
	if err != nil {
		return nil, err
	}
	canaries, ok := s.Rollouts.(promoter)
	if !ok {
		return nil, errors.New("promote: this manager does not support canaries")
	}
	promoted, err := canaries.Promote(ctx, stack, in.Body.Services, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("promoted the canary of %s; the rollout of %s continues", strings.Join(promoted, ", "), stack)
	return answer(Done{Text: text, Stacks: []string{in.Stack}})
}
