package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/status"
)

// stackBuild is a build and one of the stacks that it was made for.
type stackBuild struct {
	Stack string `json:"stack"`
	status.Build
}

const maxListedBuilds = 200

func (s *Server) buildRoutes(to router) {
	add(to, reading("list-builds", "/v1/builds", "List the 200 newest builds, newest first"), s.listBuilds)
}

func (s *Server) listBuilds(ctx context.Context, _ *none) (*body[[]stackBuild], error) {
	builds := []stackBuild{}
	snap := s.snapshot(ctx)
	for _, build := range records(s.View()).Builds() {
		for _, stack := range snap.Stacks {
			if len(builds) == maxListedBuilds {
				return answer(builds)
			}
			if build.Source == stack.Of() && build.For(stack.Name) {
				builds = append(builds, stackBuild{string(stack.Name), snap.BuildOf(stack.Name, build)})
			}
		}
	}
	return answer(builds)
}
