package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/upload"
	"github.com/gitswarm/gitswarm/swarm"
)

// Applier is implemented by a Planner that can also deploy uploaded files.
type Applier interface {
	Apply(ctx context.Context, request ApplyRequest, by string) (Applied, error)
}

type applyQuery struct {
	TreeQuery
	Path    string `query:"path" maxLength:"4096" doc:"directory of stacks or Compose file within the archive; defaults to the whole archive"`
	Reason  string `query:"reason" required:"true" minLength:"1" maxLength:"1024" doc:"shown by status, history and events"`
	Approve string `query:"approve" maxLength:"255" doc:"ID of the plan to approve, from an earlier response"`

	FromDocker bool `query:"from-docker" doc:"the stacks also run in Docker: take over their published ports once the replicas are healthy"`
}

func (s *Server) applyTree(ctx context.Context, in *applyQuery) (*body[Done], error) {
	dir, remove, err := upload.Receive(s.Scratch, in.RawBody)
	if err != nil {
		return nil, err
	}
	defer remove()
	applied, err := s.applier().Apply(ctx, ApplyRequest{
		Dir: dir, Path: in.Path, Reason: in.Reason, Approve: in.Approve,
		Source: swarm.SourceID(in.Source), Environment: in.Environment, Stack: swarm.StackName(in.Stack), FromDocker: in.FromDocker,
	}, access.By(ctx))
	if unapproved, ok := errors.AsType[*control.PlanError](err); ok {
		failed := failure.Of(err, http.StatusConflict)
		failed.Errors = []*huma.ErrorDetail{{Location: control.PlanLocation, Value: unapproved.Plan}}
		return nil, failed
	}
	if err != nil {
		return nil, err
	}

	done := Done{Revision: string(applied.Revision)}
	for _, name := range applied.Stacks {
		done.Stacks = append(done.Stacks, string(name))
	}
	names := strings.Join(done.Stacks, ", ")
	done.Text = fmt.Sprintf("deploying %s at %s; syncing from git resumes when the repository matches, or after `gitswarm stack resume`", names, applied.Revision.Short())
	return answer(done)
}
