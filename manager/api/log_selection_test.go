package api

import (
	"reflect"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLogSelectorsStayWithinTheCallersSources(t *testing.T) {
	all := lookup{Snapshot{
		Sources: []swarm.Source{{ID: "apps"}, {ID: "infra"}},
		Stacks: []swarm.StackRecord{
			{Name: "dns", Source: "infra", LogKey: "dns@3"},
			{Name: "pr-1-shop", Preview: &swarm.Preview{Source: "apps"}, LogKey: "pr-1-shop@9"},
		},
	}}
	admin, team := access.Caller{}, access.Caller{Source: "apps"}
	apps := []swarm.SourceID{"apps"}
	for _, tt := range []struct {
		name   string
		caller access.Caller
		target string
		want   swarm.LogSelector
	}{
		{"existing stack", admin, "pr-1-shop", swarm.LogSelector{Key: "pr-1-shop@9", Stack: "pr-1-shop", Sources: apps}},
		{"all stacks", team, "", swarm.LogSelector{Key: "pr-1-shop@9", Stack: "pr-1-shop", Sources: apps}},
		{"another source's stack", team, "dns", swarm.LogSelector{Stack: "dns", Sources: apps}},
		{"removed stack", team, "blog/web.2", swarm.LogSelector{Stack: "blog", Sources: apps, Service: "web", Slot: 2}},
		{"removed stack of any source", admin, "blog", swarm.LogSelector{Stack: "blog", Sources: []swarm.SourceID{"apps", "infra"}, AnySource: true}},
	} {
		tt.want.Task = swarm.TaskID(tt.target)
		if got := restrictTo(tt.caller, all).logSelectors(tt.caller, tt.target); !reflect.DeepEqual(got, []swarm.LogSelector{tt.want}) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}
