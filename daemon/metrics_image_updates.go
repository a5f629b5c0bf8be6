package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/store"
)

var (
	updatesPending = figure("image_updates_pending", "Number of a stack's services for which x-gitswarm.update has found a newer version.", "stack")
	updatesFailing = figure("image_updates_failing", "1 if a stack's image updates cannot be checked or proposed, 0 otherwise.", "stack")
)

func collectImageUpdates(to chan<- prometheus.Metric, view *store.View) {
	for record := range view.EachStack() {
		if len(record.Updates.Services) == 0 {
			continue
		}
		var pending, failing float64
		for _, service := range record.Updates.Services {
			if len(service.Newer) > 0 {
				pending++
			}
		}
		if record.Updates.Problem != "" {
			failing = 1
		}
		to <- prometheus.MustNewConstMetric(updatesPending, prometheus.GaugeValue, pending, string(record.Name))
		to <- prometheus.MustNewConstMetric(updatesFailing, prometheus.GaugeValue, failing, string(record.Name))
	}
}
