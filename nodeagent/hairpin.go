package nodeagent

import (
	"net/netip"

	"github.com/gitswarm/gitswarm/nodeagent/router"
)

// listenerLister is a Router that reports the addresses that it has bound.
type listenerLister interface {
	Listeners() []netip.AddrPort
}

var _ listenerLister = (*router.Client)(nil)

// routerListeners returns the addresses to open to containers. A configured address that the router
// could not bind stays closed, because another process on the node has it.
func (a *Agent) routerListeners() []netip.AddrPort {
	if r, ok := a.config.Router.(listenerLister); ok {
		return r.Listeners()
	}
	return nil
}
