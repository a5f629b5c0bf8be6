// Command demopreview demonstrates preview environments by following pull requests from first
// commit to merge. It runs a real Gitea server on the local host for the repository, webhooks and
// comments, and a Gitea runner for the workflow in examples/previews. Chromium plays a reviewer. It
// exits 1 if anything unexpected happens.
package main

import (
	"context"
	"errors"
	"flag"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

func main() {
	screenshots := flag.String("screenshots", "", "directory to write the documentation screenshots to (requires Chromium)")
	flag.Parse()
	narrator.Main("demopreview", func(ctx context.Context, out io.Writer) error { return run(ctx, out, *screenshots) })
}

// run sets up the environment, runs the demo and cleans up, even if interrupted.
func run(ctx context.Context, out io.Writer, screenshots string) (err error) {
	s, err := newStage(ctx, out, screenshots)
	if err != nil {
		return err
	}
	defer func() {
		s.Say("cleaning up: containers, networks, registry, Gitea")
		err = errors.Join(err, s.cleanup())
	}()
	if err := s.Run(ctx, func(ctx context.Context) error { return narrator.InTime(ctx, s.run) }); err != nil {
		return err
	}
	s.Timeline()
	return nil
}
