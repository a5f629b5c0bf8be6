package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

type outdatedQuery struct {
	Stack   string `query:"stack" maxLength:"255" doc:"defaults to all stacks"`
	All     bool   `query:"all" doc:"include images that are up to date"`
	Refresh bool   `query:"refresh" doc:"ignore cached registry responses"`
}

func (s *Server) imageUpdateRoutes(to router) {
	add(to, reading("list-outdated-images", "/v1/images/outdated", "List newer versions and moved tags of running images"), s.listOutdatedImages)
	add(to, reading("get-signing-key", "/v1/images/signing-key", "Get the public key that signs image updates"), s.getSigningKey)
}

func (s *Server) listOutdatedImages(ctx context.Context, in *outdatedQuery) (*body[[]OutdatedImage], error) {
	stack := swarm.StackName(in.Stack)
	if _, found := s.View().Stack(stack); stack != "" && !found {
		return nil, failure.NotFound(fmt.Sprintf("stack %q not found", stack), "gitswarm status -a")
	}
	images, err := s.rollouts().OutdatedImages(ctx, stack, in.Refresh)
	if err != nil {
		return nil, err
	}
	if !in.All {
		images = slices.DeleteFunc(images, OutdatedImage.Current)
	}
	return answer(images)
}

func (s *Server) getSigningKey(ctx context.Context, _ *none) (*body[SigningKey], error) {
	key, err := s.rollouts().SigningKey(ctx)
	if err != nil {
		return nil, err
	}
	return answer(SigningKey{PublicKey: key})
}
