package daemon

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

func TestMetricsIncludeCanaryAndRequestCounts(t *testing.T) {
	analysis := status.Analysis{Service: "web", NewRequests: 52, NewFailed: 14, OldRequests: 310, OldFailed: 1, CanaryWeight: 10}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		collectAnalyses(to, status.Stack{Name: "blog"})
		collectAnalyses(to, status.Stack{Name: "shop", Rollout: &status.Rollout{Analyses: []status.Analysis{analysis}}})
	}))
	families, err := registry.Gather()
	var got []float64 // sorted by name and labels
	for _, family := range families {
		for _, metric := range family.Metric {
			got = append(got, metric.GetGauge().GetValue())
		}
	}
	if want := []float64{0.1, 14, 1, 52, 310}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}
