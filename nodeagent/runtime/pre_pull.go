package runtime

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

// PrePull is PullBy for an image that no task needs yet. It fails rather than cause disk pressure,
// keeps nothing if it is canceled, and does not protect the image from garbage collection. Once PullBy
// joins the transfer, it is an ordinary pull.
func (s *imageStore) PrePull(ctx context.Context, access func(context.Context) swarm.RegistryAccess, image string, manifest swarm.Digest) error {
	ctx = s.namespaced(ctx)
	name, err := imageName(image, manifest)
	if err != nil {
		return err
	}
	if present, err := s.present(ctx, name); present || err != nil {
		return err
	}
	p := s.joinPull(ctx, access, name, false)
	defer s.leavePull(name, p)
	return p.wait(ctx, nil)
}

// abandonUnneeded reports whether p is only a pre-pull. If so, later callers start a transfer of their
// own, and do not inherit its error.
func (s *imageStore) abandonUnneeded(name string, p *pull) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !p.needed && s.pulls[name] == p {
		delete(s.pulls, name)
	}
	return !p.needed
}

// leaseFor protects what a pull has downloaded until release is called. An ordinary pull that was
// canceled keeps its lease until that expires after a day, so that the next attempt can resume.
func (s *imageStore) leaseFor(ctx context.Context, p *pull) (_ context.Context, release func(), _ error) {
	ctx, deleteLease, err := s.client.WithLease(ctx)
	return ctx, func() {
		s.mu.Lock()
		resumable := p.needed && ctx.Err() != nil
		s.mu.Unlock()
		if !resumable {
			cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
			defer cancel()
			_ = deleteLease(cleanup) // it expires otherwise
		}
	}, err
}
