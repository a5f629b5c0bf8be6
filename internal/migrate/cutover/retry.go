package cutover

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// retryTimeout is how long Docker API calls are retried, for example during a daemon restart or a
// Swarm leader election. It is shorter than heartbeatTimeout, after which the coordinator gives up
// on a participant.
const retryTimeout = heartbeatTimeout * 2 / 3

// retry repeats a Docker API call until it succeeds, fails permanently or retryTimeout expires. A
// transient error must not abort the migration, because the stack may be down.
func retry[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	for {
		resp, err := call(ctx)
		if err == nil || errdefs.IsNotFound(err) || errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || sleep.For(ctx, 10*pollInterval) != nil {
			return resp, err
		}
	}
}
