package lab

import (
	"context"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// kvClientsImage has curl and python-consul, and idles.
func kvClientsImage() image {
	return image{
		name:     "kv-clients",
		packages: []string{"python3-consul", "curl"},
		setup:    "true",
		config:   v1.Config{Env: []string{searchPath}, Cmd: []string{"sleep", "infinity"}, StopSignal: "SIGKILL"},
	}
}

// PushKVClients pushes kv-clients:debian, an image with Debian's curl and python-consul.
func (l *Lab) PushKVClients(ctx context.Context) error {
	return kvClientsImage().push(ctx, l.Registry, remote.DefaultTransport)
}

// PushKVClients is like Lab.PushKVClients but pushes to the cluster's registry.
func (c *Cluster) PushKVClients(ctx context.Context) error {
	return kvClientsImage().push(ctx, c.Registry, c.pusher)
}
