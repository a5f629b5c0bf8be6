package nodeagent

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// registryTimeout is how long a pull waits for a manager's word on its registry.
const registryTimeout = 5 * time.Second

// registry asks a manager how a registry is reached. Where none answers, the
// image may need no password.
func (a *Agent) registry(ctx context.Context, host string) swarm.RegistryAccess {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	var access swarm.RegistryAccess
	err := a.link.use(ctx, func(client *wire.Client, session string) (err error) {
		access, err = client.Registry(ctx, session, host)
		return err
	})
	if err != nil {
		a.log.Warn("failed to get registry credentials from a manager; trying without them", "registry", host, "err", err)
	}
	return access
}

// pull fetches an image that a task of this node will need.
func (a *Agent) pull(ctx context.Context, request *swarm.PullRequest) (pulled bool, err error) {
	access := func(context.Context) swarm.RegistryAccess { return request.Access }
	err = a.pullImage(ctx, access, request.Image, request.Manifest, func(int) {})
	return err == nil, err
}

// pullImage limits the number of concurrent pulls. An image that is present does not wait for them,
// or slow downloads would keep crashed replicas of other services from restarting.
func (a *Agent) pullImage(ctx context.Context, access func(context.Context) swarm.RegistryAccess,
	image string, manifest swarm.Digest, progress func(percent int),
) error {
	if present, err := a.runtime.UseImage(ctx, image, manifest); present || err != nil {
		return err
	}
	release, err := a.pulls.take(ctx, string(manifest))
	if err != nil {
		return err
	}
	defer release()
	return a.runtime.PullBy(ctx, access, image, manifest, progress)
}
