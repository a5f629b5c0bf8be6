// Command demorecovery demonstrates failover and site recovery on a real cluster on the local host,
// with PostgreSQL under continuous writes and SeaweedFS as the S3 server. It cuts the power of the
// database's node, and then follows the runbook for a lost site: a rehearsal, a restore without the
// git server and the registry, and the old site's return. Last, it brings back a table that a
// migration has dropped. It cleans up afterwards, and exits 1 if an outage or a loss exceeds its
// bound, or an image differs.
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
	return narrator.OnStageWith(ctx, out, narrator.Setup{Machines: narrator.Machines, Builder: true}, func(ctx context.Context, s *narrator.Stage) error {
		return (&story{Stage: s, timed: timed}).run(ctx)
	})
}
