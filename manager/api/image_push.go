package api

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxImageBlobBytes = 32 << 30
	blobIdleTimeout   = time.Minute
)

type imageNameQuery struct {
	Name string `query:"name" required:"true" maxLength:"400" doc:"STACK/NAME:TAG"`
}

type imageBlobInput struct {
	Digest   string `path:"digest" pattern:"^sha256:[0-9a-f]{64}$"`
	Name     string `query:"name" required:"true" maxLength:"400" doc:"the image that is being pushed"`
	Size     int64  `query:"size" required:"true" minimum:"0" doc:"bytes, without the content encoding"`
	Encoding string `header:"Content-Encoding" enum:"gzip"`

	request huma.Context
}

// Resolve keeps the request, so that its body can be streamed.
func (in *imageBlobInput) Resolve(request huma.Context) []error {
	in.request = request
	return nil
}

// streamedBody reads a request's body. An upload may take any time, as long as it makes progress.
type streamedBody struct{ request huma.Context }

// Read implements io.Reader.
func (b streamedBody) Read(p []byte) (int, error) {
	_ = b.request.SetReadDeadline(time.Now().Add(blobIdleTimeout)) // not every connection supports deadlines
	n, err := b.request.BodyReader().Read(p)
	_ = b.request.SetReadDeadline(time.Time{})
	return n, err
}

func (s *Server) imagePushRoutes(to router) {
	add(to, acting("push-image", "/v1/images/pushed", "Store an image on two nodes, or list the blobs that must be uploaded first"), s.pushImage)
	upload := acting("upload-image-blob", "/v1/images/blobs/{digest}", "Upload a layer or configuration of an image")
	upload.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{
		"application/octet-stream": {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}},
	}}
	add(to, upload, s.uploadImageBlob)
	add(to, huma.Operation{
		OperationID: "remove-image", Method: http.MethodDelete, Path: "/v1/images/pushed",
		Summary: "Remove a pushed image that no retained revision uses", DefaultStatus: http.StatusOK,
	}, s.removeImage)
}

func (s *Server) pushImage(ctx context.Context, in *struct{ Body ImagePush }) (*body[PushedImage], error) {
	pushed, err := s.planner().ImagePusher().Push(ctx, s.imageScope(ctx, in.Body.Name), in.Body.Name, in.Body.Manifests)
	if err != nil {
		return nil, err
	}
	if len(pushed.Missing) == 0 {
		s.Log.Info("image pushed", "image", pushed.Image, "digest", pushed.Digest, "by", access.By(ctx))
	}
	return answer(pushed)
}

func (s *Server) uploadImageBlob(ctx context.Context, in *imageBlobInput) (*body[Done], error) {
	if in.Size > maxImageBlobBytes {
		return nil, Fail(http.StatusRequestEntityTooLarge, "a layer is larger than 32 GiB", "keep large data in a volume")
	}
	var content io.Reader = streamedBody{in.request}
	if in.Encoding == "gzip" {
		var err error
		if content, err = gzip.NewReader(content); err != nil {
			return nil, Invalid("decompress the request: "+err.Error(), "")
		}
	}
	blob := swarm.ImageBlob{Digest: swarm.Digest(in.Digest), Size: in.Size}
	if err := s.planner().ImagePusher().WriteBlob(ctx, s.imageScope(ctx, in.Name), in.Name, blob, content); err != nil {
		return nil, err
	}
	return answer(Done{Text: "stored " + in.Digest})
}

func (s *Server) removeImage(ctx context.Context, in *imageNameQuery) (*body[Done], error) {
	if err := s.planner().ImagePusher().Remove(ctx, in.Name); err != nil {
		return nil, err
	}
	s.Log.Info("image removed", "image", in.Name, "by", access.By(ctx))
	return answer(Done{Text: "removed image " + in.Name})
}
