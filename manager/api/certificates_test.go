package api

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// traefikView is a fake View with Traefik labels enabled or disabled.
type traefikView struct {
	View
	enabled bool
}

func (l traefikView) Cluster() (swarm.Cluster, bool) {
	return swarm.Cluster{Settings: swarm.ClusterSettings{TraefikLabels: l.enabled}}, true
}

func (l traefikView) Grants() []swarm.Grant { return nil }

func (l traefikView) Stack(swarm.StackName) (swarm.StackRecord, bool) {
	return swarm.StackRecord{}, false
}

func (l traefikView) Endpoints() []swarm.Endpoint {
	return []swarm.Endpoint{{Service: "blog/web", Routes: exampleRoutes()}, {Service: "shop/web"}}
}

func exampleRoutes() []swarm.Route {
	return []swarm.Route{{Name: "web", Labels: true, Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"example.org"}}}}
}

func TestHostConflictRejectedOnlyWithTraefikLabelsEnabled(t *testing.T) {
	for _, c := range []struct {
		enabled bool
		service swarm.ServiceID
		want    string
	}{
		{false, "shop/web", ""}, {true, "shop/web", "host example.org belongs to blog/web"}, {true, "blog/web", ""},
	} {
		err := hostValidator(traefikView{enabled: c.enabled})(c.service, exampleRoutes())
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, labels enabled=%t: got %v, want %q", c.service, c.enabled, err, c.want)
		}
	}
}
