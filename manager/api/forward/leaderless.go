package forward

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// StaleHeader is on answers that no leader confirmed. Its value is when one was
// last heard of, RFC 3339.
const StaleHeader = "Gitswarm-Stale"

type leaderlessKey struct{}

// leaderless answers what may be answered from this manager's own knowledge,
// and refuses the rest.
func (s Forwarder) leaderless(w http.ResponseWriter, r *http.Request, asks access.Requirements) {
	if r.Context().Err() != nil {
		return // the client is gone
	}
	removed := make(chan bool, 1)
	go func() { removed <- s.Removed != nil && s.Removed(r.Context()) }()
	lost := s.probeManagers(r.Context())
	if <-removed {
		_, remedy := status.Standing{Membership: status.IsRemoved}.Explain()
		failure.Refuse(w, &failure.Failure{
			Title: http.StatusText(http.StatusConflict), Status: http.StatusConflict,
			Detail: "this node was removed from its cluster", Remedy: remedy, Code: control.CodeRemoved,
		})
		return
	}
	if follow, _ := strconv.ParseBool(r.URL.Query().Get("follow")); asks.Stale && !follow {
		w.Header().Set(StaleHeader, lost.Since.UTC().Format(time.RFC3339))
		s.Here.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), leaderlessKey{}, lost)))
		return
	}
	code := CodeNoQuorum
	if lost.Quorum {
		code = CodeNoLeader
	}
	failure.Refuse(w, &failure.Failure{
		Title: http.StatusText(http.StatusServiceUnavailable), Status: http.StatusServiceUnavailable,
		Detail: lost.Text, Remedy: lost.Remedy, Code: code,
	})
}

// probeTime is how long another manager has to answer.
const probeTime = time.Second

// probeManagers asks every other manager whether it is there.
func (s Forwarder) probeManagers(ctx context.Context) *status.Leaderless {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	members := slices.Clone(s.Managers.Members())
	errs := make([]error, len(members))
	var probes sync.WaitGroup
	for i, member := range members {
		if member.Node != s.Node {
			probes.Go(func() { errs[i] = s.probe(ctx, member.Address) })
		}
	}
	probes.Wait()

	for i := range members {
		members[i].Reachable = errs[i] == nil
	}
	return status.NewLeaderless(s.Managers.LastContact(), members, s.Nodes())
}

// probe asks another manager for its build: any answer will do.
func (s Forwarder) probe(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/v1/version", nil)
	if err != nil {
		return fmt.Errorf("probe manager at %s: %w", address, err)
	}
	request.Header.Set(access.CallerHeader, access.Caller{Role: swarm.UserViewer}.Header())
	answer, err := s.Pass.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("probe manager at %s: %w", address, err)
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(answer.Body, maxBufferedBody)) // so that the connection is reused
	return answer.Body.Close()
}

// Leaderless is set where a request is answered without a leader.
func Leaderless(ctx context.Context) *status.Leaderless {
	lost, _ := ctx.Value(leaderlessKey{}).(*status.Leaderless)
	return lost
}
