package limits

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// recheckInterval is how often a running request's authorization is rechecked. A request can
// continue for up to this long after its permission is revoked.
const recheckInterval = time.Second

// While returns a context that is canceled once the allowed callback returns false. It is meant for
// long-lived requests such as log streams and exec sessions. The caller must call the returned
// function when the request is done.
func While(parent context.Context, allowed func() bool) (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancel(parent)
	timer := time.AfterFunc(recheckInterval, func() {
		for allowed() {
			if sleep.For(ctx, recheckInterval) != nil {
				return
			}
		}
		cancel()
	})
	return ctx, func() { timer.Stop(); cancel() }
}
