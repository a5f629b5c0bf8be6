package imagetransfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// How long a source may send no byte of a requested blob. A registry is the last source, so it gets longer.
const (
	stallTimeout         = 15 * time.Second
	registryStallTimeout = 2 * time.Minute
)

var errStalled = errors.New("sent no data")

// withStallTimeout limits how long open, and each read of its result, may take.
func withStallTimeout(open Opener, timeout time.Duration) Opener {
	return func(ctx context.Context, digest swarm.Digest, offset int64) (io.ReadCloser, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		stalled := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for %s", errStalled, timeout)) })
		defer stalled.Stop()
		body, err := open(ctx, digest, offset)
		if err != nil {
			cancel(err)
			return nil, context.Cause(ctx)
		}
		return &timedBody{body: body, ctx: ctx, cancel: cancel, stalled: stalled, timeout: timeout}, nil
	}
}

// timedBody is a response whose reads time out.
type timedBody struct {
	body    io.ReadCloser
	ctx     context.Context
	cancel  context.CancelCauseFunc
	stalled *time.Timer
	timeout time.Duration
}

func (b *timedBody) Read(p []byte) (int, error) {
	b.stalled.Reset(b.timeout)
	defer b.stalled.Stop()
	n, err := b.body.Read(p)
	return n, cmp.Or(context.Cause(b.ctx), err)
}

func (b *timedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
