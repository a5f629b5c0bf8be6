package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/upload"
)

func (s *Server) localRoutes(to router) {
	add(to, reading("get-local", "/v1/local", "Describe the cluster that gitswarm up created"), s.getLocal)
	up := acting("up", "/v1/local/up", "Deploy a working tree to the local cluster")
	up.MaxBodyBytes, up.BodyReadTimeout = upload.MaxBytes*3/2, treeTimeout // the archive is base64-encoded
	add(to, up, s.localUp)
	add(to, acting("down", "/v1/local/down", "Remove a stack from the local cluster"), s.localDown)
}

func (s *Server) getLocal(ctx context.Context, _ *none) (*body[LocalCluster], error) {
	cluster, err := s.planner().LocalCluster(ctx)
	return &body[LocalCluster]{cluster}, err
}

func (s *Server) localUp(ctx context.Context, in *struct{ Body UpRequest }) (*body[UpResult], error) {
	scratch := s.Scratch
	if in.Body.Tree != nil { // its files are on disk anyway, and may be too large for memory
		scratch = s.Spool
		upload.RemoveStale(scratch)
	}
	dir, remove, err := upload.Receive(scratch, in.Body.Archive)
	if err != nil {
		return nil, err
	}
	defer remove()
	result, err := s.planner().Up(ctx, in.Body, dir, access.By(ctx))
	return &body[UpResult]{result}, err
}

func (s *Server) localDown(ctx context.Context, in *struct{ Body DownRequest }) (*body[DownResult], error) {
	result, err := s.planner().Down(ctx, in.Body, access.By(ctx))
	return &body[DownResult]{result}, err
}
