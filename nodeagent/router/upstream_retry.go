package router

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxAttempts is the maximum number of times a request is sent upstream. Failed dials do not count.
const maxAttempts = 3

// proxy sends the request to a replica and returns the response. It fails over to another replica
// if a dial fails, and retries after a lost connection if canRetry allows it.
func (x *exchange) proxy() *response {
	if x.route.pool == nil {
		return textResponse(404, "No service is configured for this URL.")
	}
	if err := x.prepareBody(); err != nil {
		return x.errorResponse(err)
	}
	x.setConnOwner()
	var refused []*replica
	var lastErr error
	for attempts := 0; attempts < maxAttempts; {
		x.replica = x.acquireReplica(refused)
		if x.replica == nil && x.waitForReplica() {
			refused = nil
			continue
		}
		if x.replica == nil {
			break
		}
		r := x.replica
		resp, err := x.roundTrip(r)
		x.countAttempt(resp, err)
		x.connected = x.connected || !errors.Is(err, errDialFailed)
		if err == nil {
			r.recordSuccess()
			x.route.pool.recordResponse()
			x.setStickyCookie(resp)
			return resp
		}
		x.releaseReplica()
		lastErr = err
		if errors.Is(err, errDialFailed) || x.route.toManagers() && errors.Is(err, errTLSHandshake) {
			r.recordDialFailure(time.Now())
			refused = append(refused, r)
			continue
		}
		if attempts++; !x.canRetry(err, attempts) {
			break
		}
	}
	if status, applies := x.previewStatus(lastErr); applies {
		return status.response(x)
	}
	return x.errorResponse(lastErr)
}

// canRetry reports whether a request that failed with err can be retried. If the connection was
// lost, it also forces the next attempt to open a new connection.
func (x *exchange) canRetry(err error, attempts int) bool {
	if errors.Is(err, errTLSHandshake) { // clients choose the server name, so this does not eject the replica
		return true
	}
	var lost *connLostError
	if x.bodyConsumed || !errors.As(err, &lost) {
		return false
	}
	x.needNewConn = true
	return lost.unprocessed || x.isReplayable() && attempts == 1 // a request that crashes replicas takes down at most two
}

// isReplayable reports whether the request can be resent even though the upstream may have
// processed it. That requires an idempotent method (RFC 9110, section 9.2.2), no streamed body and
// no upgrade.
func (x *exchange) isReplayable() bool {
	switch x.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return !x.streaming && x.Upgrade == ""
	}
	return false
}

// prefersHTTP2 reports whether to send the request to r over HTTP/2, which supports neither
// protocol upgrades nor connection-based authentication.
func (x *exchange) prefersHTTP2(r *replica) bool {
	if x.route.toManagers() {
		return false
	}
	scheme := r.protocol(x.route)
	if scheme == swarm.SchemeHTTP || x.Upgrade != "" {
		return false
	}
	return scheme == swarm.SchemeH2C || x.isGRPC() || x.owner.conn == nil && !r.conns.noHTTP2.Load()
}

// roundTrip sends the request to r and reads the response head.
func (x *exchange) roundTrip(r *replica) (*response, error) {
	if x.prefersHTTP2(r) {
		if resp, err := r.transport.roundTrip(x, r); !errors.Is(err, errNoHTTP2) {
			return resp, err
		}
		r.conns.noHTTP2.Store(true)
	}
	x.encodeRequest()
	uc, err := r.getConn(x)
	if err != nil {
		return nil, err
	}
	if err := uc.roundTrip(x); err != nil {
		uc.finish(false)
		return nil, err
	}
	uc.resp = response{Head: &uc.head, source: uc}
	if !uc.body.Done() {
		uc.resp.body = &uc.body
	}
	return &uc.resp, nil
}

// acquireReplica picks a replica and increments its in-flight count. It skips the replicas that
// already refused this request, and returns nil if no other replica is available.
func (x *exchange) acquireReplica(refused []*replica) *replica {
	now := time.Now().UnixNano()
	x.route.pool.recordRequest(now)
	if r := x.acquireAuthenticated(now, refused); r != nil {
		return r
	}
	if r := x.acquireSticky(now, refused); r != nil {
		return r
	}
	return x.acquireBalanced(now, refused)
}

// releaseReplica decrements the in-flight count of the exchange's replica, if any.
func (x *exchange) releaseReplica() {
	if x.replica != nil {
		x.replica.inFlight.Add(-1)
		x.replica = nil
	}
}

// replicaPollInterval is the delay between connection attempts while no replica is reachable.
const replicaPollInterval = 100 * time.Millisecond

// waitForReplica waits for a replica to become available, because a replacement is usually
// starting, and reports whether the caller should try again. Once the outage has lasted longer than
// the route's queue timeout, requests fail immediately.
func (x *exchange) waitForReplica() bool {
	set := x.route.pool.current.Load()
	if len(set.all) == 0 && set.isIdleOrStarting(time.Now()) {
		return x.waitForStart(set)
	}
	if !x.replicaMayFollow() {
		return false
	}
	timeout := cmp.Or(x.route.QueueTimeout, replicaWaitTimeout)
	delay, since := timeout, set.emptySince.UnixNano()
	if len(set.all) > 0 {
		delay = replicaPollInterval
		for _, r := range set.all {
			since = max(since, r.failingSince.Load())
			if unhealthy := x.route.health.unhealthySince(r); !unhealthy.IsZero() {
				since = max(since, unhealthy.UnixNano())
			}
		}
	}
	remaining := time.Until(time.Unix(0, since).Add(timeout))
	return remaining > 0 && x.waitFor(set.changed, min(remaining, delay))
}

// waitFor blocks until the channel is closed or the timeout expires. It returns false if the client
// disconnects first.
func (x *exchange) waitFor(event <-chan struct{}, timeout time.Duration) bool {
	disconnected := make(chan struct{})
	stop := x.downstream.watchDisconnect(false, func() { close(disconnected) })
	defer stop()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-event:
	case <-timer.C:
	case <-disconnected:
		return false
	}
	return true
}
