package limits

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/netutil/clientkey"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Limits for throttling failed authentication.
const (
	initialDelay = 100 * time.Millisecond // doubles with each failure from the same address
	maxDelay     = 3 * time.Second
	maxDelayed   = 256 // responses delayed concurrently; further failures get status 429
	logInterval  = time.Minute
	maxClients   = 1024 // number of addresses tracked
)

// Throttle delays responses to clients that fail authentication, with exponential backoff. It logs
// each cause of failure at most once a minute per client address. An IPv6 /64 counts as one
// address.
type Throttle struct {
	log     *slog.Logger
	delayed chan struct{}
	mu      sync.Mutex
	clients map[string]*clientState
}

// clientState tracks the authentication failures of one address.
type clientState struct {
	failures int
	last     time.Time
	logged   map[string]time.Time // by cause; the set of causes is fixed
}

// NewThrottle returns a Throttle that logs to log.
func NewThrottle(log *slog.Logger) *Throttle {
	return &Throttle{log: log, delayed: make(chan struct{}, maxDelayed), clients: map[string]*clientState{}}
}

// Note records an authentication failure and sleeps for the client's current backoff delay. It
// returns false immediately if too many responses are already being delayed. The cause must be one
// of a small, fixed set of errors, because each distinct cause is logged.
func (t *Throttle) Note(ctx context.Context, remote string, cause error) bool {
	select {
	case t.delayed <- struct{}{}:
		defer func() { <-t.delayed }()
	default:
		return false
	}
	delay, log := t.recordFailure(clientkey.OfRemote(remote), cause.Error(), time.Now())
	if log {
		t.log.Warn("rejected user token", "address", hostOf(remote), "err", cause)
	}
	_ = sleep.For(ctx, delay) // returns early if the client disconnects
	return true
}

// recordFailure counts a failure from address. It returns how long to delay the response and
// whether to log the cause.
func (t *Throttle) recordFailure(address, cause string, now time.Time) (delay time.Duration, log bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	client := t.clients[address]
	if client == nil {
		t.evict(now)
		client = &clientState{logged: map[string]time.Time{}}
		t.clients[address] = client
	}
	if now.Sub(client.last) > logInterval {
		client.failures = 0
	}
	delay = backoff.Delay(initialDelay, maxDelay, client.failures)
	client.failures++
	client.last = now
	if last, ok := client.logged[cause]; !ok || now.Sub(last) > logInterval {
		client.logged[cause], log = now, true
	}
	return delay, log
}

// evict makes room for a new client in the table. It first removes clients that have not failed
// recently. If that is not enough, it removes arbitrary clients.
func (t *Throttle) evict(now time.Time) {
	maps.DeleteFunc(t.clients, func(_ string, client *clientState) bool { return now.Sub(client.last) > logInterval })
	for address := range t.clients {
		if len(t.clients) < maxClients {
			return
		}
		delete(t.clients, address)
	}
}
