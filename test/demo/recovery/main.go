// Command demorecovery demonstrates failover and site recovery on a real cluster on the local host,
// with PostgreSQL under continuous writes and SeaweedFS as the S3 server. It cuts the power of the
// database's node, then destroys all nodes and restores the cluster from the bucket. It cleans up
// afterwards, and exits 1 if an outage or a loss exceeds its bound.
package main

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

func main() {
	narrator.Main("demorecovery", func(ctx context.Context, out io.Writer) error { return run(ctx, out, true) })
}

func run(ctx context.Context, out io.Writer, timed bool) error {
	return narrator.OnStage(ctx, out, nil, func(ctx context.Context, s *narrator.Stage) error {
		return (&story{Stage: s, timed: timed}).run(ctx)
	})
}
