package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOlderNodesGetNoPreviewHosts(t *testing.T) {
	hosts := swarm.PreviewHosts{{Production: "example.org", Preview: "pr-1.example.org"}}
	steps := []swarm.RouteStep{{Auth: &swarm.AuthStep{CORSHosts: hosts}}, {Redirect: &swarm.RedirectStep{Hosts: &hosts}}}
	part := withoutRouteOptions(swarm.Assignment{Services: []swarm.AssignedService{{Routes: []swarm.Route{{Steps: steps}}}}})
	if got := part.Services[0].Routes[0].Steps; got[0].Auth.CORSHosts != nil || got[1].Redirect.Hosts != nil {
		t.Error("an older node would get fields that it does not know")
	}
	if steps[0].Auth.CORSHosts == nil || steps[1].Redirect.Hosts == nil {
		t.Error("the assignment of other nodes was modified")
	}
}
