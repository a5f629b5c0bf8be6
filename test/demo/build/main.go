// Command demobuild demonstrates builds on a real three-node cluster on the local host. It pushes
// source code, a change, a README and a broken Dockerfile, rolls back, and kills the node that built
// the image. It judges by HTTPS responses and by the nodes' processes, cleans up afterwards, and
// exits 1 if anything unexpected happened.
package main

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

const nodes = 3

func main() { narrator.Main("demobuild", run) }

func run(ctx context.Context, out io.Writer) error {
	setup := narrator.Setup{Machines: nodes, Builder: true}
	return narrator.OnStageWith(ctx, out, setup, func(ctx context.Context, s *narrator.Stage) error {
		return (&story{Stage: s}).run(ctx)
	})
}
