package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
)

// maxRestoreFileBytes is beyond any disk. The real limit is the free space of the node that receives the file.
const maxRestoreFileBytes = 1 << 50

type restoreFileInput struct {
	Volume       string `query:"volume" required:"true" maxLength:"512" doc:"STACK/VOLUME"`
	Node         string `query:"node" maxLength:"255" doc:"node ID or hostname; defaults to the volume's current node"`
	Replicas     string `query:"replicas" maxLength:"512" pattern:"^[1-9][0-9]{0,3}([-,][1-9][0-9]{0,3})*$" doc:"numbers of the replicas that get the data"`
	SkipVerify   bool   `query:"skip_verify" doc:"switch to the restored data without starting the service on it first"`
	SkipPreStart bool   `query:"skip_pre_start" doc:"do not run pre_start on the restored data"`

	request huma.Context
}

// Resolve keeps the request, so that its body can be streamed.
func (in *restoreFileInput) Resolve(request huma.Context) []error {
	in.request = request
	return nil
}

func (s *Server) restoreFileRoute(to router) {
	op := acting("restore-volume-file", "/v1/volumes/restores/file", "Restore a volume from a downloaded backup; the list of restores shows progress")
	op.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{
		"application/octet-stream": {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}},
	}}
	add(to, op, s.restoreFile)
}

func (s *Server) restoreFile(ctx context.Context, in *restoreFileInput) (*body[Restore], error) {
	request, err := s.restoreRequest(volumeRestoreBody{
		Volume: in.Volume, Node: in.Node, Replicas: in.Replicas, SkipVerify: in.SkipVerify, SkipPreStart: in.SkipPreStart,
	})
	if err != nil {
		return nil, err
	}
	request.File = streamedBody{in.request}
	restore, err := s.backups().BeginRestore(ctx, request, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(status.RestoreOf(s.snapshot(ctx).Snapshot, restore))
}
