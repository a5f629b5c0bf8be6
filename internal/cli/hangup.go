package cli

import (
	"context"
	"os/signal"
	"syscall"
)

// CancelOnHangup returns a context that ends when the terminal is closed, so that a download can remove
// its partial file. Other commands must not use it: for them, cancellation undoes the operation, which
// should survive a lost SSH session.
func CancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
