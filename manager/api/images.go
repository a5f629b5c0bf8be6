package api

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxImageRequests is the maximum number of nodes that list or prune images concurrently.
const maxImageRequests = 32

type imagesQuery struct {
	Node string `query:"node" maxLength:"255" doc:"node ID or hostname; defaults to all nodes"`
}

type pruneImagesBody struct {
	Node string `json:"node,omitempty" maxLength:"255" doc:"node ID or hostname; defaults to all nodes"`
	All  bool   `json:"all,omitempty" doc:"also remove images that are retained only for rollback"`
}

func (s *Server) imageRoutes(to router) {
	s.imagePushRoutes(to)
	add(to, reading("list-images", "/v1/images", "List the images on each node and why they are retained"),
		func(ctx context.Context, in *imagesQuery) (*body[[]NodeImages], error) {
			return s.requestImages(ctx, in.Node, swarm.ImageRequest{})
		})
	add(to, acting("prune-images", "/v1/images/prune", "Remove unused images from nodes and list the removed images"),
		func(ctx context.Context, in *struct{ Body pruneImagesBody }) (*body[[]NodeImages], error) {
			return s.requestImages(ctx, in.Body.Node, swarm.ImageRequest{Prune: true, All: in.Body.All})
		})
}

// requestImages sends an image request to one node, or to all nodes if no node is named. A failure
// on one node does not affect the others.
func (s *Server) requestImages(ctx context.Context, name string, request swarm.ImageRequest) (*body[[]NodeImages], error) {
	nodes := s.View().Nodes()
	if name != "" {
		node, err := s.node(name)
		if err != nil {
			return nil, err
		}
		nodes = []swarm.Node{node}
	}

	tags := make(map[swarm.Digest][]string)
	for _, image := range records(s.View()).ClusterImages() {
		tags[image.Manifest] = image.Tags
	}
	results := make([]NodeImages, len(nodes))
	var group errgroup.Group
	group.SetLimit(maxImageRequests)
	for i, node := range nodes {
		result := &results[i]
		*result = NodeImages{Node: string(node.ID), Hostname: cmp.Or(node.Description.Hostname, string(node.ID)), Images: []Image{}}
		if node.State == swarm.NodeDown {
			result.Error = "the node is down"
			continue
		}
		group.Go(func() error {
			images, err := s.streams().Images(ctx, node.ID, request)
			if err != nil {
				result.Error = s.withHostnames(err).Error()
			}
			for _, image := range images {
				result.Images = append(result.Images, Image{
					Repository: image.Repository, Digest: string(image.Manifest), Size: image.Size, LastUsed: image.LastUsed,
					Use: string(image.Use), Services: image.Services, Tags: tags[image.Manifest],
				})
			}
			return nil
		})
	}
	_ = group.Wait() // errors are reported per node in results
	slices.SortStableFunc(results, func(a, b NodeImages) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return answer(results)
}
