package feedback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/swarm"
)

// rateLimitedForge responds to every request with 429. It also stubs Secrets and Blobs.
type rateLimitedForge struct{}

func (rateLimitedForge) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"60"}}, Body: http.NoBody, Request: r}, nil
}
func (rateLimitedForge) External(context.Context, swarm.FileKind, string) (swarm.Digest, error) {
	return "", nil
}
func (rateLimitedForge) Get(context.Context, swarm.Digest) ([]byte, error) {
	return []byte("token"), nil
}

func TestRateLimitCarriesOverToNextCommit(t *testing.T) {
	r := New(Config{Client: rateLimitedForge{}, Secrets: rateLimitedForge{}, Blobs: rateLimitedForge{}, Log: slog.New(slog.DiscardHandler)})
	rep := &report{config: &gitsync.CommitStatus{Forge: "gitea", Token: "forge-token"}, reported: forge.CommitState{State: forge.Pending}, synced: true}
	source := swarm.Source{URL: "https://git.example.org/team/stacks"}
	if r.supersede(t.Context(), source, rep); time.Until(newReport(source, rep).rateLimit.until) < 30*time.Second {
		t.Error("next commit ignores the previous Retry-After of 60s")
	}
}

func TestBackoffDoublesWithoutRetryAfter(t *testing.T) {
	now := time.Date(2026, 12, 22, 10, 0, 0, 0, time.UTC)
	noDelayGiven := func() error {
		return fmt.Errorf("list pull requests: %w", &retryafter.BusyError{Until: now.Add(time.Minute), Unsaid: true})
	}
	var b backoff
	for i, want := range []time.Duration{1, 2, 4, 8, 16, 32, 32} {
		if busy := b.observeRateLimit(noDelayGiven(), now); !busy || b.until.Sub(now) != want*time.Minute {
			t.Errorf("backoff %d = %s, want %d minutes", i+1, b.until.Sub(now), want)
		}
		now = b.until
	}
	if b.observeRateLimit(&retryafter.BusyError{Until: now.Add(5 * time.Second)}, now); b.until.Sub(now) != 5*time.Second {
		t.Errorf("got backoff %s, want the requested 5s", b.until.Sub(now))
	}
	if until := b.until; b.observeRateLimit(errors.New("the token needs a right"), now) || b.until != until {
		t.Error("an error other than a rate limit changed the backoff")
	}
	b.observeRateLimit(nil, now)
	if b.observeRateLimit(noDelayGiven(), now); b.until.Sub(now) != time.Minute {
		t.Errorf("backoff after a success = %s, want 1m", b.until.Sub(now))
	}
}
