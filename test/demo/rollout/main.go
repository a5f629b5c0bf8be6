// Command demo shows what gitswarm is for, on this machine and for real: it
// starts a registry, a daemon and a git repository of its own, pushes four
// versions of a web service, prints what happens as it happens, and removes
// every trace. It exits 1 if anything happens that should not.
package main

import (
	"context"
	"errors"
	"flag"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

var (
	keep            = flag.Bool("keep", false, "keep running after the last act, until interrupted")
	firstPort       = flag.Int("port", 0, "the application's port; the web UI and git use the next two (default: free ports)")
	requestInterval = flag.Duration("request-interval", 0, "time between requests to the application (default 10ms)")
	guestAddress    = flag.String("guest-address", "", "in a VM, the address to which the host forwards those ports")
)

func main() {
	flag.Parse()
	narrator.Main("demo", run)
}

// run tells the story on a stage of its own and clears that away, also when
// the story is interrupted.
func run(ctx context.Context, out io.Writer) (err error) {
	s, err := set(ctx, out)
	if err != nil {
		return err
	}
	defer func() {
		s.Say("cleaning up: containers, networks, registry, repository")
		err = errors.Join(err, s.clear())
	}()
	return s.Run(ctx, func(ctx context.Context) error {
		if err := narrator.InTime(ctx, s.tell); err != nil || !*keep {
			return err
		}
		return s.keepRunning(ctx)
	})
}
