package daemon

import (
	"context"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/unixsocket"
	"github.com/gitswarm/gitswarm/manager/dockerapi"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// DockerSocket returns the path of the socket that serves the Docker-compatible API.
func (c Config) DockerSocket() string { return filepath.Join(c.RunDir, "docker.sock") }

// serveDocker serves the Docker-compatible API on this node until ctx is done. A failure is logged
// but does not stop the daemon, because Docker can cause one: if a container mounts the socket
// before it exists, Docker creates a directory at that path.
func (d *daemon) serveDocker(ctx context.Context) error {
	if err := d.listenAndServeDocker(ctx); err != nil {
		d.config.Log.Error("the Docker API is unavailable until the daemon is restarted", "socket", d.config.DockerSocket(), "err", err)
	}
	return nil
}

func (d *daemon) listenAndServeDocker(ctx context.Context) error {
	listener, err := unixsocket.Listen(d.config.DockerSocket())
	if err != nil {
		return err
	}
	server := d.newDockerServer()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return api.ServeLocal(ctx, listener, server, d.config.Log) })
	group.Go(func() error { return d.serveContainers(ctx, server) })
	return group.Wait()
}

func (d *daemon) newDockerServer() *dockerapi.Server {
	return dockerapi.New(dockerapi.Config{Manager: d.dockerManager, Standing: d.Standing, Version: build.Version(), Log: d.config.Log})
}

// dockerManager returns this node's manager for the Docker API. It returns nil if the node has no
// manager, or if the manager has not caught up with the cluster. The state that a manager loads
// from disk may be stale, and serving it would make Traefik drop all newer routes.
func (d *daemon) dockerManager() *dockerapi.LocalManager {
	if m := d.manager(); m != nil && m.current.Load() {
		return m.docker
	}
	return nil
}

// forDocker adapts the manager to the Docker API server.
func (m *runningManager) forDocker() *dockerapi.LocalManager {
	return &dockerapi.LocalManager{
		Node: m.now.node(), Blobs: m.Blobs, Managers: managers{m.Store}, Control: m.api.Handler(),
		View:    func() dockerapi.View { return m.Store.View() },
		Changes: func() dockerapi.Changes { return stackChanges{m.Store.Subscribe()} },
		Granted: func(service swarm.ServiceID) bool {
			return policy.HasDockerAPIGrant(m.Store.View().Grants(), service.Stack(), service.Name())
		},
	}
}

// stackChanges adapts a store subscription to report the stacks that changed.
type stackChanges struct{ *store.Subscription }

// Take implements dockerapi.Changes.
func (c stackChanges) Take() (stacks []swarm.StackName, everything bool, more <-chan struct{}) {
	touched, more := c.Subscription.Take()
	return touched.Stacks, touched.Everything, more
}
