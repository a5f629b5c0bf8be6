package api

import (
	"context"
	"net/http"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/upload"
)

// localManager is an optional extension of Planner. Each method fails unless `gitswarm up` created
// the cluster.
type localManager interface {
	LocalCluster(ctx context.Context) (LocalCluster, error)
	Up(ctx context.Context, request UpRequest, dir, by string) (UpResult, error)
	Down(ctx context.Context, request DownRequest, by string) (DownResult, error)
}

func (s *Server) localRoutes(to router) {
	add(to, reading("get-local", "/v1/local", "Describe the cluster that gitswarm up created"), s.getLocal)
	up := acting("up", "/v1/local/up", "Deploy a working tree to the local cluster")
	up.MaxBodyBytes, up.BodyReadTimeout = upload.MaxBytes*3/2, treeTimeout // the archive is base64-encoded
	add(to, up, s.localUp)
	add(to, acting("down", "/v1/local/down", "Remove a stack from the local cluster"), s.localDown)
}

func callLocal[T any](s *Server, call func(localManager) (T, error)) (*body[T], error) {
	manager, ok := s.Planner.(localManager)
	if !ok {
		return nil, Fail(http.StatusNotImplemented, "this manager does not support up and down", "push a commit instead")
	}
	result, err := call(manager)
	if err != nil {
		return nil, err
	}
	return answer(result)
}

func (s *Server) getLocal(ctx context.Context, _ *none) (*body[LocalCluster], error) {
	return callLocal(s, func(m localManager) (LocalCluster, error) { return m.LocalCluster(ctx) })
}

func (s *Server) localUp(ctx context.Context, in *struct{ Body UpRequest }) (*body[UpResult], error) {
	return callLocal(s, func(m localManager) (UpResult, error) {
		scratch := s.Scratch
		if in.Body.Tree != nil { // its files are on disk anyway, and may be too large for memory
			scratch = s.Spool
			upload.RemoveStale(scratch)
		}
		dir, remove, err := upload.Receive(scratch, in.Body.Archive)
		if err != nil {
			return UpResult{}, err
		}
		defer remove()
		return m.Up(ctx, in.Body, dir, access.By(ctx))
	})
}

func (s *Server) localDown(ctx context.Context, in *struct{ Body DownRequest }) (*body[DownResult], error) {
	return callLocal(s, func(m localManager) (DownResult, error) { return m.Down(ctx, in.Body, access.By(ctx)) })
}
