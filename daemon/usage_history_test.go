package daemon

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestUsageFilesHaveTheBucketsOfTheReverseProxy(t *testing.T) {
	if !slices.Equal(router.Bounds(), usage.Bounds[:]) {
		t.Errorf("the proxy counts durations up to %v, but usage files hold %v", router.Bounds(), usage.Bounds)
	}
}

func TestRenamedServiceDoesNotRepeatTheRequestsOfItsRoute(t *testing.T) {
	var history usage.Recorder
	for i, service := range []swarm.ServiceID{"shop/web", "shop/frontend"} {
		routes, err := routeUsage(func() ([]router.RouteMetrics, error) {
			return []router.RouteMetrics{{Service: service, Route: "site", Codes: []uint64{2: 1e6 + uint64(i)}}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		history.Add(usage.Reading{At: time.Unix(1000, 0).Add(time.Duration(i) * usage.Interval), Routes: routes})
	}
	got, err := history.History(t.Context(), usage.Query{Stack: "shop", Samples: 1})
	if err != nil {
		t.Fatal(err)
	}
	if services := got.Samples[0].Services; len(services) != 1 || services[0].ID != "shop/frontend" || services[0].Requests != 1 {
		t.Errorf("got %+v, want one request for shop/frontend", services)
	}
}
