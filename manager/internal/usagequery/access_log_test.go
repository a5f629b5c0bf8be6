package usagequery

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAccessLogFollowsRenames(t *testing.T) {
	now, renamed := shop, start.Add(time.Hour)
	now.Name, now.ServiceRenames = "store", []swarm.ServiceRename{{From: "web", To: "front"}, {From: "db", To: "postgres"}}
	stack := StackOf(now, &swarm.Stack{Services: []swarm.Service{{Name: "front"}, {Name: "postgres"}}})
	stack.Names = []usage.StackName{
		{Name: "shop", During: usage.Window{Since: start, Until: renamed}}, {Name: "store", During: usage.Window{Since: renamed}},
	}
	for service, want := range map[string]string{"": "[shop store]", "front": "[shop/front shop/web store/front store/web]"} {
		if got := fmt.Sprint(AccessLog{stack, service}.Targets()); got != want {
			t.Errorf("targets of %q = %s, want %s", service, got, want)
		}
	}
	for _, tt := range []struct {
		service swarm.ServiceID
		at      time.Time
		want    bool
	}{
		{"shop/web", start, true},
		{"store/front", renamed, true},
		{"shop/db", start, false},
		{"shop/web", start.Add(-time.Second), false}, // an earlier stack of that name
		{"shop/web", renamed, false},                 // a later one
	} {
		if got := (AccessLog{stack, "front"}).Contains(tt.service, tt.at); got != tt.want {
			t.Errorf("a request to %s at %v: selected %v, want %v", tt.service, tt.at, got, tt.want)
		}
	}
}
