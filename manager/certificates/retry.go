package certificates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Retry immediately retries failed orders, for example after a DNS record was fixed, and returns
// their names. If hosts is empty, it retries all of them. It does not override the CA's account or
// domain rate limits.
func (r *Renewer) Retry(ctx context.Context, hosts []string) (names []string, err error) {
	view := r.Store.View()
	s := r.takeSnapshot(view, r.authorityFor(r.Settings(view)), nil)
	retryable, err := s.retryable(hosts)
	if err != nil {
		return nil, fmt.Errorf("retry certificate orders: %w", err)
	}
	for _, c := range retryable {
		problem := *c.Problem
		problem.Retry = time.Time{}
		c.Problem = &problem
		if _, err := r.Store.Propose(ctx, store.Command{PutCertificate: &c}); err != nil && !errors.Is(err, store.ErrStale) {
			return nil, fmt.Errorf("retry certificate order for %s: %w", c.Names[0], err)
		}
		names = append(names, c.Names...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// retryable returns the certificates that are in backoff and may be retried now. If any hosts are
// given, only their certificates are considered.
func (s snapshot) retryable(hosts []string) ([]swarm.HostCertificate, error) {
	switch {
	case s.authority.directory == "":
		return nil, errors.New(s.authority.disabledReason)
	case s.blockedUntil.After(s.now):
		return nil, fmt.Errorf("the CA accepts no orders until %s", s.blockedUntil.Format(time.RFC3339))
	}
	var waiting []swarm.HostCertificate
	for _, c := range s.certs {
		selected := len(hosts) == 0 || slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(c.Names, host) })
		if selected && c.Issuer != swarm.IssuerOwn && !slices.ContainsFunc(c.Names, s.lacksHTTP) && c.Problem != nil && c.Problem.Retry.After(s.now) && c.Problem.Domain == "" {
			waiting = append(waiting, c)
		}
	}
	if len(waiting) == 0 && s.noHTTPReason != "" {
		return nil, errors.New(s.noHTTPReason)
	}
	if len(waiting) == 0 {
		return nil, errors.New("no failed certificate order can be retried now; run `gitswarm cert ls` to see the status of each certificate")
	}
	return waiting, nil
}
