package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// WatchInterval is the minimum interval between two refreshes of watched output.
const WatchInterval = time.Second

// Watch calls the show function repeatedly until ctx is done. On a terminal it clears the screen
// before each call. Otherwise it separates the outputs with a blank line.
func Watch(ctx context.Context, a *App, show func() error) error {
	for {
		if IsTerminal(a.Stdout) {
			fmt.Fprint(Raw(a.Stdout), "\x1b[H\x1b[2J")
		}
		if err := show(); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			fmt.Fprintln(a.Stderr, a.Paint.Red("gitswarm:"), err)
		}
		if sleep.For(ctx, WatchInterval) != nil {
			return nil
		}
		if !IsTerminal(a.Stdout) {
			fmt.Fprintln(a.Stdout)
		}
	}
}
