package secretspec

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// SplitRoutes returns a copy of the routes without their secrets. Middleware that may contain
// passwords or tokens is replaced by a reference. The store function must save the encoded
// middleware as a secret and return its digest.
func SplitRoutes(routes []swarm.Route, store func(secret []byte) (swarm.Digest, error)) ([]swarm.Route, error) {
	public := slices.Clone(routes)
	for i := range public {
		route := &public[i]
		if !slices.ContainsFunc(route.Steps, mayHoldSecrets) {
			continue
		}
		secret, err := codec.Encode(route.Steps)
		if err == nil {
			route.Sealed, err = store(secret)
		}
		if err != nil {
			return nil, fmt.Errorf("store secrets of route %s: %w", route.Name, err)
		}
		route.Steps = nil
	}
	return public, nil
}

// mayHoldSecrets reports whether step contains user-supplied strings.
func mayHoldSecrets(step swarm.RouteStep) bool {
	return step.Auth != nil || step.Headers != nil || step.Ask != nil || step.Path != nil || step.Redirect != nil && step.Redirect.To != ""
}

// JoinRoute restores the middleware that SplitRoutes removed from route.
func JoinRoute(route *swarm.Route, secret []byte) error {
	if err := codec.Decode(secret, &route.Steps); err != nil {
		return fmt.Errorf("decode secret part of route %s: %w", route.Name, err)
	}
	return nil
}
