package api

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/api/access"
)

type expediteBody struct {
	Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"recorded in the stack's events"`
}

func (s *Server) expedite(ctx context.Context, in *onStack[expediteBody]) (*body[Done], error) {
	stack, err := s.stack(ctx, in.Stack)
	if err != nil {
		return nil, err
	}
	revision, err := s.rollouts().Expedite(ctx, stack, in.Body.Reason, access.By(ctx))
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("%s of %s no longer waits for a deployment window or another stack", revision.Short(), stack)
	return answer(Done{Text: text, Stacks: []string{in.Stack}, Revision: string(revision)})
}
