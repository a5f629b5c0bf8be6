package nodeagent

import (
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// unservedAfter is how long network updates must keep failing before the managers are notified.
	// A retry fixes most failures sooner, and each report costs a Raft write.
	unservedAfter = 2 * time.Second

	maxUnservedServices = 1000
	maxUnservedReason   = 1000 // bytes
)

// servedState tracks the configuration that is actually in effect in the node's load balancers and
// reverse proxy.
type servedState struct {
	balanced     []swarm.AssignedService // last applied to the kernel
	routed       []swarm.AssignedService // last applied to the reverse proxy
	failingSince time.Time

	mu       sync.Mutex
	unserved swarm.Unserved
}

// observe records the result of a network update and reports whether the list of services with
// outdated configuration changed. If networkErr is set, routeErr is nil, because routes are applied
// only after the load balancers were updated.
func (s *servedState) observe(want []swarm.AssignedService, networkErr, routeErr error, now time.Time) (changed bool) {
	err := networkErr
	if err == nil {
		s.balanced, err = want, routeErr
	}
	var unserved swarm.Unserved
	switch {
	case err == nil:
		s.routed, s.failingSince = want, time.Time{}
	case s.failingSince.IsZero():
		s.failingSince = now
	case now.Sub(s.failingSince) >= unservedAfter:
		if unserved.Services = s.outdated(want); len(unserved.Services) > 0 {
			reason, _, _ := strings.Cut(err.Error(), "\n")
			unserved.Reason = strings.ToValidUTF8(shorten.Prefix(reason, maxUnservedReason), "")
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if reflect.DeepEqual(unserved.Services, s.unserved.Services) {
		return false // keep the first reason, since the error may differ on every retry
	}
	s.unserved = unserved
	return true
}

// outdated returns the services whose applied configuration differs from want.
func (s *servedState) outdated(want []swarm.AssignedService) (ids []swarm.ServiceID) {
	for _, service := range want {
		applied := s.balanced
		if len(service.Routes) > 0 {
			applied = s.routed
		}
		if at, found := findService(applied, service.ID); !found || !reflect.DeepEqual(applied[at], service) {
			ids = append(ids, service.ID)
		}
	}
	return ids[:min(len(ids), maxUnservedServices)]
}

func (s *servedState) get() swarm.Unserved {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unserved
}
