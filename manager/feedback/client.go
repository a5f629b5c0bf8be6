package feedback

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/swarm"
)

// Forge returns an API client for a source's repository. The forge type and the name of the token's
// secret come from the named section of gitswarm.yaml. The client's token may expire within an hour.
func (c Config) Forge(ctx context.Context, source swarm.Source, section, kind, secret string) (*forge.Repository, error) {
	return c.repository(ctx, source, section, kind, secret)
}
