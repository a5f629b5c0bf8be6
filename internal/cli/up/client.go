package up

import (
	"context"
	"errors"
	"net/url"

	"github.com/gitswarm/gitswarm/internal/cli"
)

var errClusterRemoved = errors.New("the local cluster was removed")

// A client calls the local daemon. Its reads outlast a restart, so that `up --watch` does too.
type client struct {
	*cli.Client
	inCluster func(context.Context) bool
}

// Get is like cli.Client.Get, but waits for a daemon that is restarting.
func (c client) Get(ctx context.Context, path string, query url.Values, out any) error {
	return cli.RetryDuringOutage(ctx, func() error {
		err := c.Client.Get(ctx, path, query, out)
		if err != nil && !c.inCluster(ctx) {
			return errClusterRemoved
		}
		return err
	})
}
