package api

import (
	"context"
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
)

func (s *Server) promote(ctx context.Context, in *onStack[someServices]) (*body[Done], error) {
	stack, err := s.stack(ctx, in.Stack, in.Body.Services...)
	if err != nil {
		return nil, err
	}
	promoted, err := s.rollouts().Promote(ctx, stack, in.Body.Services, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("promoted the canary of %s; the rollout of %s continues", strings.Join(promoted, ", "), stack)
	return answer(Done{Text: text, Stacks: []string{in.Stack}})
}
