package standby

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pullTimeout = 30 * time.Minute
	pullAgain   = time.Hour       // after a success; a node that has the image does not contact the registry
	pullWait    = 5 * time.Second // how long after the start of a pull a finished sync still waits for it
)

// imagePuller pulls images on standby nodes in the background, so that a slow registry delays no
// sync.
type imagePuller struct {
	mu    sync.Mutex
	pulls map[pullKey]*pull
}

type pullKey struct {
	node     swarm.NodeID
	manifest swarm.Digest
}

type pull struct {
	began time.Time
	done  chan struct{}
	ended time.Time // zero while it runs
	err   error     // while it runs: that of the previous attempt
}

// pullImages starts the pulls that are due on a node. They outlive the job, but not the controller.
func (c *Controller) pullImages(ctx context.Context, node swarm.NodeID, services []Service) {
	p := &c.images
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pulls == nil {
		p.pulls = make(map[pullKey]*pull)
	}
	maps.DeleteFunc(p.pulls, func(_ pullKey, old *pull) bool { return !old.ended.IsZero() && time.Since(old.ended) > pullAgain })
	for _, service := range services {
		key, next := pullKey{node, service.Task.Manifest}, &pull{began: time.Now(), done: make(chan struct{})}
		if old := p.pulls[key]; old != nil {
			if old.err == nil || old.ended.IsZero() || time.Since(old.ended) < maxRetryDelay {
				continue
			}
			next.err = old.err
		}
		p.pulls[key] = next
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pullTimeout)
		c.jobs.Go(func() {
			select {
			case <-c.stopped:
			case <-next.done:
			}
			cancel()
		})
		c.jobs.Go(func() {
			err := c.Pull(ctx, node, service.Service)
			p.mu.Lock()
			defer p.mu.Unlock()
			next.ended, next.err = time.Now(), err
			close(next.done)
		})
	}
}

// result returns the errors of the pulls on a node. It waits briefly for those that have just begun.
func (p *imagePuller) result(ctx context.Context, node swarm.NodeID, services []Service) error {
	var errs []error
	for _, service := range services {
		p.mu.Lock()
		last := p.pulls[pullKey{node, service.Task.Manifest}]
		p.mu.Unlock()
		if last == nil {
			continue
		}
		select {
		case <-last.done:
		case <-time.After(pullWait - time.Since(last.began)):
		case <-ctx.Done():
		}
		p.mu.Lock()
		if last.err != nil {
			errs = append(errs, fmt.Errorf("pull image for %s: %w", service.ID(), last.err))
		}
		p.mu.Unlock()
	}
	return errors.Join(errs...)
}
