package daemon

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestBuildMetricsHaveOneSeriesPerService(t *testing.T) {
	build := status.Build{Services: []string{"web"}, State: swarm.BuildFailed, Started: new(time.Unix(1, 0)), Finished: new(time.Unix(8, 0))}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		collectBuilds(to, status.Stack{Name: "shop", Builds: []status.Build{build, build}})
	}))
	got, err := registry.Gather() // sorted by name: duration, state
	if err != nil || len(got) != 2 || got[0].Metric[0].GetGauge().GetValue() != 7 || got[1].Metric[0].Label[1].GetValue() != "failed" {
		t.Errorf("got %v, %v; want a failed build of 7 seconds", got, err)
	}
}
