package cli

import (
	"context"
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	outageTimeout = 30 * time.Second
	retryInterval = 50 * time.Millisecond
)

// RetryDuringOutage repeats an idempotent request while the daemon restarts or the cluster elects a
// leader. After outageTimeout, it returns the last error.
func RetryDuringOutage(ctx context.Context, request func() error) error {
	deadline := time.Now().Add(outageTimeout)
	for wait := retryInterval; ; wait = min(2*wait, ReconnectInterval) {
		err := request()
		if !errors.Is(err, ErrUnreachable) && !IsTransient(err) || time.Now().After(deadline) {
			return err
		}
		if err := sleep.For(ctx, wait); err != nil {
			return err
		}
	}
}
