package daemon

import (
	"context"
	"log/slog"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network"
)

// lostConnectionInterval is how often nodes that are down are probed.
const lostConnectionInterval = 2 * time.Second

// closeLostConnections resets connections to nodes and containers that are gone, so that clients do
// not wait for a timeout.
func closeLostConnections(ctx context.Context, log *slog.Logger, links *network.Network) error {
	for sleep.For(ctx, sleep.Aligned(lostConnectionInterval)) == nil {
		if err := links.EndLost(ctx); err != nil && ctx.Err() == nil {
			log.Warn("failed to close connections to lost containers", "err", err)
		}
	}
	return nil
}
