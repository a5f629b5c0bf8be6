package daemon

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestKVMetricsCoverStacksButNotPreviews(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		collectKV(to, []status.Keyspace{
			{Stack: "pr-1-shop", Preview: true, Keys: 1},
			{Stack: "shop", Size: 1, Keys: 2, Locks: 3, Sessions: 4, Watches: 5, Writes: 6, Delayed: 7, Rejected: 8, ExpiredSessions: 9},
		}, swarm.KVLimits{ValueSize: 10, TotalSize: 11, WriteRate: 12, Sessions: 13, Watches: 14})
	}))
	families, err := registry.Gather()
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			got[family.GetName()[len("gitswarm_kv_"):]+" "+m.Label[0].GetValue()] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	want := map[string]float64{
		"size_bytes shop": 1, "keys shop": 2, "locks shop": 3, "sessions shop": 4, "watches shop": 5,
		"writes_total shop": 6, "delayed_total shop": 7, "rejected_total shop": 8, "expired_sessions_total shop": 9,
		"limit value_bytes": 10, "limit size_bytes": 11, "limit writes_per_second": 12, "limit sessions": 13, "limit watches": 14,
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
