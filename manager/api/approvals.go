package api

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/approval"
)

func (s *Server) describePlan(ctx context.Context, in *struct {
	Plan string `path:"plan" maxLength:"255"`
}) (*body[approval.PlanDescription], error) {
	if err := s.checkPlanScope(ctx, in.Plan); err != nil {
		return nil, err
	}
	description, pending := approval.Pending(in.Plan, s.View().Stacks())
	if !pending {
		return nil, NotFound(fmt.Sprintf("no commit waits for plan %s", in.Plan),
			"run `gitswarm status` to see pending plans; a rollback, retry or apply describes its own plan when it asks")
	}
	return answer(description)
}
