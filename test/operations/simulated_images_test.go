package operations

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// images is the simulated registry, builder and image store. All nodes share it, so no layer is ever
// transferred. Its images have no layers.
type images struct {
	blobs sync.Map // []byte by digest, and manifests also by NAME:TAG
}

func newImages() *images { return new(images) }

func (*images) registry() string { return "registry.test" }

func (m *images) blob(key string) []byte {
	value, _ := m.blobs.Load(key)
	data, _ := value.([]byte)
	return data
}

func (m *images) put(mediaType string, document any) ocispec.Descriptor {
	data, err := json.Marshal(document)
	must(err)
	m.blobs.Store(digest.FromBytes(data).String(), data)
	return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
}

func (m *images) putImage(config lab.ImageConfig) ocispec.Descriptor {
	return m.put(ocispec.MediaTypeImageManifest, object{
		"schemaVersion": 2, "mediaType": ocispec.MediaTypeImageManifest, "layers": []any{},
		"config": m.put(ocispec.MediaTypeImageConfig, object{"os": "linux", "architecture": "amd64", "config": config}),
	})
}

func (m *images) push(image, tag, version string) {
	m.blobs.Store(image+":"+tag, m.blob(m.putImage(imageConfig(image, version)).Digest.String()))
}

func (m *images) configBlob(manifest swarm.Digest) ocispec.Descriptor {
	var document ocispec.Manifest
	must(json.Unmarshal(m.blob(string(manifest)), &document))
	return document.Config
}

func (m *images) config(manifest swarm.Digest) lab.ImageConfig {
	var document struct{ Config lab.ImageConfig }
	must(json.Unmarshal(m.blob(m.configBlob(manifest).Digest.String()), &document))
	return document.Config
}

// RoundTrip serves the pull endpoints of the OCI distribution specification.
func (m *images) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	if parts := strings.Split(request.URL.Path, "/"); len(parts) == 5 { // /v2/NAME/manifests/REFERENCE
		data := m.blob(parts[4])
		if data == nil {
			data = m.blob(parts[2] + ":" + parts[4])
		}
		recorder.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		recorder.Header().Set("Content-Length", fmt.Sprint(len(data)))
		recorder.Header().Set("Docker-Content-Digest", digest.FromBytes(data).String())
		if data == nil {
			recorder.WriteHeader(http.StatusNotFound)
		}
		recorder.Write(data)
	}
	response := recorder.Result()
	response.Request = request
	return response, nil
}

// build understands the Dockerfile that world.files writes.
func (m *images) build(request wire.BuildRequest, files io.Reader) (*buildproto.Result, error) {
	for archive := tar.NewReader(files); ; {
		header, err := archive.Next()
		if err != nil {
			return nil, fmt.Errorf("find the Dockerfile: %w", err)
		}
		var base, env string
		if _, err := fmt.Fscanf(archive, "FROM %s\nENV %s\n", &base, &env); err != nil || path.Base(header.Name) != "Dockerfile" {
			continue
		}
		io.Copy(io.Discard, files)
		config := m.config(swarm.Digest(digest.FromBytes(m.blob(path.Base(base)))))
		config.Env = append(config.Env, env)
		image := m.putImage(config)
		return &buildproto.Result{Digest: image.Digest.String(), MediaType: image.MediaType, Size: image.Size, Platform: request.Platform}, nil
	}
}

// The remaining methods are the image store that the agent expects of a runtime.

func (m *images) ImageBlobs(_ context.Context, manifest swarm.Digest) ([]swarm.ImageBlob, error) {
	config := m.configBlob(manifest)
	return []swarm.ImageBlob{{Digest: manifest, Size: int64(len(m.blob(string(manifest))))}, {Digest: swarm.Digest(config.Digest), Size: config.Size}}, nil
}

func (m *images) ServeBlob(_ context.Context, _, blob swarm.Digest, offset int64) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m.blob(string(blob))[offset:])), nil
}

func (m *images) PrePull(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string, manifest swarm.Digest) error {
	return m.FetchImage(ctx, access, name, manifest)
}

func (m *images) HasImage(ctx context.Context, manifest swarm.Digest) (bool, error) {
	return m.HasBlob(ctx, manifest), nil
}

func (m *images) HasBlob(_ context.Context, blob swarm.Digest) bool {
	return m.blob(string(blob)) != nil
}
func (*images) ImageTraffic() (peers, registries uint64)                { return 0, 0 }
func (*images) Downloading(swarm.Digest) (active, fromRegistry bool)    { return false, false }
func (*images) ImportImage(context.Context, string, swarm.Digest) error { return nil }
func (*images) CacheImage(context.Context, string, swarm.Digest) error  { return nil }
func (*images) WriteBlob(context.Context, swarm.ImageBlob, io.Reader) error {
	return errors.ErrUnsupported
}

func (*images) FetchImage(context.Context, func(context.Context) swarm.RegistryAccess, string, swarm.Digest) error {
	return nil
}
