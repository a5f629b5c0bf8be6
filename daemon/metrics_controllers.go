package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/internal/controller"
)

var (
	controllerReconciles = figure("controller_reconciles_total", "Total passes of a control loop while this manager was the leader.", "controller")
	controllerErrors     = figure("controller_errors_total", "Total errors of a control loop and its background jobs.", "controller")
	controllerBusy       = figure("controller_reconcile_seconds_total", "Total duration of a control loop's passes.", "controller")
)

func collectControllers(to chan<- prometheus.Metric, counters map[string]controller.Counters) {
	for name, c := range counters {
		to <- prometheus.MustNewConstMetric(controllerReconciles, prometheus.CounterValue, float64(c.Reconciles), name)
		to <- prometheus.MustNewConstMetric(controllerErrors, prometheus.CounterValue, float64(c.Errors), name)
		to <- prometheus.MustNewConstMetric(controllerBusy, prometheus.CounterValue, c.Busy.Seconds(), name)
	}
}
