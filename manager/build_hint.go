package manager

import (
	"errors"

	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

// A resolveError records which image a registry lookup failed for.
type resolveError struct {
	image string
	err   error
}

func (e *resolveError) Error() string { return e.err.Error() }
func (e *resolveError) Unwrap() error { return e.err }

// unusedBuildHint returns the remedy for a missing image whose service also has build:. Docker
// Compose builds such an image, so it may never have been pushed. The remedy precedes the error,
// because status truncates long lines.
func (c *candidate) unusedBuildHint(err error) string {
	failed, ok := errors.AsType[*resolveError](err)
	// Docker Hub reports an unknown repository as unauthorized.
	if !ok || !errors.Is(err, registry.ErrNotFound) && !errors.Is(err, registry.ErrUnauthorized) {
		return ""
	}
	for _, f := range c.loaded.Findings {
		if f.Class != swarm.Warned || f.Rule != "services."+f.Service+".build" {
			continue
		}
		if service, _ := c.stack.Service(f.Service); service.Task.Image == failed.image {
			return "service " + f.Service + " is built only with pull_policy: build, and its image cannot be pulled: "
		}
	}
	return ""
}
