package api

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/upload"
	"github.com/gitswarm/gitswarm/swarm"
)

const treeTimeout = time.Minute // for an uploaded tree

type planQuery struct {
	Source string `query:"source" maxLength:"255" doc:"defaults to all sources"`
	Ref    string `query:"ref" maxLength:"255" doc:"branch, tag or commit; defaults to the latest fetched commit"`
	Stack  string `query:"stack" maxLength:"255"`

	Against string `query:"against" maxLength:"255" doc:"branch to merge ref into; the merge result is planned"`

	Profiles []string `query:"profiles" maxItems:"100" doc:"comma-separated profiles that override each stack's own"`
}

// TreeQuery is what is asked about a folder. It is exported because parameters of embedded
// structs are known only then.
type TreeQuery struct {
	Source      string `query:"source" maxLength:"255" doc:"source that the directory is a working tree of; optional if there is only one"`
	Environment string `query:"environment" maxLength:"255" doc:"environment defined in gitswarm.yaml"`
	Stack       string `query:"stack" maxLength:"255"`

	Profiles []string `query:"profiles" maxItems:"100" doc:"comma-separated profiles that override each stack's own"`

	RawBody []byte `contentType:"application/x-tar"`
}

func (s *Server) planRoutes(to router) {
	add(to, acting("plan", "/v1/plan", "Show what a commit would change, using the real scheduler"), s.planCommit)
	add(to, reading("plan-outage", "/v1/plan/outage", "Show what would happen if nodes failed now, using the real scheduler"), s.planOutage)

	tree := acting("plan-tree", "/v1/plan/tree", "Show what a directory, uploaded as a tar archive, would change")
	tree.MaxBodyBytes = upload.MaxBytes
	tree.BodyReadTimeout = treeTimeout
	add(to, tree, s.planTree)

	apply := acting("apply", "/v1/apply", "Deploy stacks without a commit, from a directory uploaded as a tar archive")
	apply.MaxBodyBytes, apply.BodyReadTimeout = upload.MaxBytes, treeTimeout
	add(to, apply, withChange(s, s.applyTree))
}

func (s *Server) planCommit(ctx context.Context, in *planQuery) (*body[Plan], error) {
	source, err := s.selectSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	if in.Against != "" && in.Ref == "" {
		return nil, Invalid("plan against "+in.Against+": no branch to merge", "specify a branch: gitswarm plan BRANCH --against "+in.Against)
	}
	result, err := s.Planner.Plan(ctx, PlanRequest{
		Source: source, Ref: in.Ref, Against: in.Against, Stack: swarm.StackName(in.Stack), Profiles: in.Profiles,
	})
	if err != nil {
		return nil, err
	}
	return answer(PlanOf(result, s.View().Nodes()))
}

func (s *Server) planTree(ctx context.Context, in *TreeQuery) (*body[Plan], error) {
	source, err := s.selectSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	dir, remove, err := upload.Receive(s.Scratch, in.RawBody)
	if err != nil {
		return nil, err
	}
	defer remove()

	result, err := s.Planner.Plan(ctx, PlanRequest{
		Source: source, Dir: dir, Environment: in.Environment, Stack: swarm.StackName(in.Stack), Profiles: in.Profiles,
	})
	if err != nil {
		return nil, err
	}
	who, view := access.CallerOf(ctx), s.View()
	result.Stacks = slices.DeleteFunc(result.Stacks, func(plan StackPlan) bool { // names of another source's
		record, ok := view.Stack(plan.Name)
		return ok && !who.Sees(record.Of())
	})
	return answer(PlanOf(result, s.View().Nodes()))
}
