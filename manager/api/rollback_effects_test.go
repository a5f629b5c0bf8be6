package api

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRollbackNamesWhatStaysDown(t *testing.T) {
	web := func(domains ...string) swarm.Service {
		rule := swarm.RouteRule{Match: swarm.MatchHost, Values: domains}
		return swarm.Service{Name: "web", Replicas: 2, Routes: []swarm.Route{{Rule: rule}}}
	}
	data := []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	db := swarm.Service{Name: "db", Task: swarm.TaskSpec{Mounts: data}}
	worker := swarm.Service{Name: "worker", Ports: []swarm.Port{{Published: 8080, Protocol: "tcp"}}}
	from := &swarm.Stack{Name: "shop", Services: []swarm.Service{db, web("a.test", "b.test"), worker}}
	to := &swarm.Stack{Name: "shop", Services: []swarm.Service{web("b.test")}}

	record := swarm.StackRecord{Name: "shop"}
	if got := rollbackEffects(record, to, from); len(got) != 0 {
		t.Errorf("a rollback that only adds services warns: %q", got)
	}
	record.Scale = map[string]int{"web": 0}
	want := []string{
		"shop loses a.test, port 8080/tcp, service db; to return what has moved from another stack, " +
			"roll back that stack too, or revert the commit",
		"shop/web stays scaled to 0; to undo that, run `gitswarm scale shop/web=2 --wait`",
	}
	if got := rollbackEffects(record, from, to); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
