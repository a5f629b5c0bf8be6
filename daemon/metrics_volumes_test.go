package daemon

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

type pageCollector status.Status

func (pageCollector) Describe(to chan<- *prometheus.Desc)   { meters{}.Describe(to) }
func (c pageCollector) Collect(to chan<- prometheus.Metric) { collectVolumes(to, status.Status(c)) }

func TestMissingCopyIsInfinitelyOldAndSharedVolumeCountsOnce(t *testing.T) {
	now := time.Now()
	backup := &status.Copy{Taken: now.Add(-time.Minute)}
	volumes := []status.Protection{{Volume: "media", Newest: backup, Backup: backup, WantsBackup: true, WantsStandby: true, Problems: []string{"standby-stale"}}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(pageCollector{Now: now, Stacks: []status.Stack{{Volumes: volumes}, {Volumes: volumes}}})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			got = append(got, fmt.Sprint(metric.GetLabel()[0].GetValue(), " ", metric.GetGauge().GetValue()))
		}
	}
	if want := []string{"any 60", "backup 60", "standby +Inf", "standby-stale 1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
