package lab

import (
	"context"
	"fmt"
	"net/http"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// PushBase pushes a base image for Dockerfiles as "NAME:TAG". It contains busybox, and the examples'
// web server as /app, which is also its default command.
func (l *Lab) PushBase(ctx context.Context, reference string, env ...string) error {
	return l.pushBase(ctx, l.Registry, remote.DefaultTransport, reference, env)
}

// PushBase is like Lab.PushBase, but pushes to the hosts' registry.
func (c *Cluster) PushBase(ctx context.Context, reference string, env ...string) error {
	return c.lab.pushBase(ctx, c.Registry, c.pusher, reference, env)
}

func (l *Lab) pushBase(ctx context.Context, registry string, transport http.RoundTripper, reference string, env []string) error {
	shell, err := onceFor("shell of base images", func() (v1.Layer, error) {
		files, links := map[string]string{}, map[string]string{}
		if err := addMultiCall(ctx, files, links, "bin/", busybox); err != nil {
			return nil, err
		}
		return layerOf(files, links)
	})
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	app, err := programLayer(l.App, "app")
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	config := v1.Config{Cmd: []string{"/app"}, Env: append([]string{"PATH=/bin:/"}, env...)}
	return send(registry, transport, reference, config, shell, app)
}
