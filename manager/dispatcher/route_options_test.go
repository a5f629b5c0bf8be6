package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOlderNodesCloseRoutesInMaintenance(t *testing.T) {
	shared := []swarm.Route{{Maintenance: swarm.Maintenance{Enabled: true}}, {ErrorPage: swarm.ErrorPage{Page: "page"}, IdleTimeout: 1}}
	got := withoutRouteOptions(swarm.Assignment{Services: []swarm.AssignedService{{Routes: shared}}}).Services[0].Routes
	for i, closed := range []bool{true, false} {
		if (got[i].Closed != "") != closed || got[i].NeedsIngressLevel() || !shared[i].NeedsIngressLevel() {
			t.Errorf("older nodes get %+v, others %+v", got[i], shared[i])
		}
	}
}
