package router

import (
	"maps"
	"math"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/clientkey"
	"github.com/gitswarm/gitswarm/internal/util/tokenbucket"
	"github.com/gitswarm/gitswarm/swarm"
)

// rateLimiter is the per-client rate limiting middleware. It has a token bucket for each client.
type rateLimiter struct {
	requestOnly
	interval time.Duration // time to refill one token; 0 disables the limit
	burst    int64         // bucket size

	mu        sync.Mutex
	clients   map[netip.Addr]tokenbucket.Bucket
	lastPrune time.Time
}

func newRateLimiter(cfg *swarm.RateStep) (middleware, error) {
	if cfg.Average <= 0 {
		return new(rateLimiter), nil
	}
	period := cfg.Period
	if period <= 0 {
		period = time.Second
	}
	interval := max(1, period/time.Duration(cfg.Average))
	return &rateLimiter{interval: interval, burst: max(1, cfg.Burst), clients: map[netip.Addr]tokenbucket.Bucket{}}, nil
}

func (s *rateLimiter) onRequest(x *exchange) *response {
	if s.interval == 0 {
		return nil
	}
	wait := s.take(clientkey.Of(x.client), x.start)
	if wait <= 0 {
		return nil
	}
	resp := textResponse(429, "Too many requests from your IP address.")
	resp.Fields.Add("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
	return resp
}

// take consumes a token for client. If none is available, it returns how long the client must wait.
func (s *rateLimiter) take(client netip.Addr, now time.Time) (wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.lastPrune) > time.Minute { // a full bucket is equivalent to no entry
		maps.DeleteFunc(s.clients, func(_ netip.Addr, b tokenbucket.Bucket) bool { return b.FullAt.Before(now) })
		s.lastPrune = now
	}
	bucket := s.clients[client]
	if wait = bucket.Used(now) - time.Duration(s.burst-1)*s.interval; wait > 0 {
		return wait
	}
	s.clients[client] = bucket.Take(now, s.interval)
	return 0
}
