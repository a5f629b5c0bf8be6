package site

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
)

const (
	fenceInterval = time.Minute
	fenceTimeout  = 5 * time.Second
	fenceValidity = 2 * time.Second // lets a burst of writes share one check
	// After a timeout, the last result stays valid for longer, so that a target that hangs does not
	// delay every write.
	fenceBackoff = 30 * time.Second
)

var errRehearsal = errors.New("this cluster is a rehearsal, which changes nothing outside of it")

// Fence stops a cluster from acting on its repositories and forges once it has been restored
// elsewhere. The markers of its backup targets are the only place where it can learn that. A target
// that does not respond stops nothing.
type Fence struct {
	Store *store.Store
	// Claim reads the marker of a writable target, and brings it up to date.
	Claim func(ctx context.Context, target string) error

	mu      sync.Mutex
	expires time.Time // of verdict
	verdict error
}

// Lead claims the targets for the cluster's epoch, and keeps checking them until ctx is done.
func (f *Fence) Lead(ctx context.Context) error {
	return controller.Run(ctx, nil, controller.Poll("site-fence", fenceInterval, func(ctx context.Context) error {
		_ = f.Check(ctx) // status reports the result
		return nil
	}))
}

// Check returns an error if the cluster is a rehearsal or has been superseded.
func (f *Fence) Check(ctx context.Context) error {
	switch cluster, _ := f.Store.View().Cluster(); {
	case cluster.Rehearsal:
		return errRehearsal
	case cluster.SupersededBy != "":
		return &offsite.SupersededError{By: cluster.SupersededBy}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.expires) {
		return f.verdict
	}
	limited, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	f.verdict = f.claimAll(limited)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case limited.Err() != nil && f.verdict == nil:
		f.expires = time.Now().Add(fenceBackoff)
	default:
		f.expires = time.Now().Add(fenceValidity)
	}
	return f.verdict
}

// claimAll returns the error of a target that belongs to a later epoch.
func (f *Fence) claimAll(ctx context.Context) error {
	targets := f.Store.View().BackupTargets()
	errs := make([]error, len(targets))
	var claims sync.WaitGroup
	for i, target := range targets {
		if !target.ReadOnly {
			claims.Go(func() { errs[i] = f.Claim(ctx, target.Name) })
		}
	}
	claims.Wait()
	if superseded, ok := errors.AsType[*offsite.SupersededError](errors.Join(errs...)); ok {
		return superseded
	}
	return nil
}

// FencedTransport passes requests that may change something to Inner only if Check allows it.
type FencedTransport struct {
	Inner http.RoundTripper
	Check func(context.Context) error
}

// RoundTrip implements http.RoundTripper.
func (t FencedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		if err := t.Check(r.Context()); err != nil {
			if r.Body != nil {
				r.Body.Close()
			}
			return nil, err
		}
	}
	return t.Inner.RoundTrip(r)
}
