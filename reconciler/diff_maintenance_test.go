package reconciler

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPlanNamesRoutesThatEnterOrLeaveMaintenance(t *testing.T) {
	on := swarm.Maintenance{Enabled: true}
	from := swarm.Service{Routes: []swarm.Route{{Name: "a"}, {Name: "b", Maintenance: on}, {Name: "c", Maintenance: on}}}
	to := swarm.Service{Routes: []swarm.Route{{Name: "a", Maintenance: on}, {Name: "b"}, {Name: "c", Maintenance: on}}}
	want := []string{"maintenance mode ON for a", "maintenance mode off for b"}
	if got := maintenanceChanges(from, to); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
