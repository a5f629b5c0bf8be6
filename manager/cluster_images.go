package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/internal/clusterimages"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *clusterState) newImageController() *clusterimages.Controller {
	return clusterimages.New(clusterimages.Config{
		Store: s.store, Agents: s.agents.images, Log: s.log, RestoredDir: s.config.RestoredImages,
		OpenTarget: backuptarget.Targets{Store: s.store, Blobs: s.blobs}.Open,
		Revisions:  contentsOf, Content: s.content, Pull: s.volumes.PullImage,
		Fits: func(ctx context.Context, view *store.View, task swarm.Task, node swarm.NodeID) bool {
			why, err := s.placer.Unsuited(view, []swarm.Task{task}, nil, node, s.state.Viewer(ctx, view))
			return why == "" && err == nil
		},
	})
}
