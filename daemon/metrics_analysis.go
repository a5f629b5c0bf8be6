package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	analysisRequests = figure("rollout_requests", "HTTP requests compared in the current or last rollout, by version: new or old.", "service", "version")
	analysisFailures = figure("rollout_failed_requests", "Compared HTTP requests that failed, by version: new or old.", "service", "version")
	canaryWeight     = figure("canary_weight_ratio", "Share of HTTP requests for a canary that awaits promotion, or 0.", "service")
)

func collectAnalyses(to chan<- prometheus.Metric, stack status.Stack) {
	if stack.Rollout == nil {
		return
	}
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	for _, a := range stack.Rollout.Analyses {
		service := stack.Name + "/" + a.Service
		gauge(analysisRequests, float64(a.NewRequests), service, "new")
		gauge(analysisRequests, float64(a.OldRequests), service, "old")
		gauge(analysisFailures, float64(a.NewFailed), service, "new")
		gauge(analysisFailures, float64(a.OldFailed), service, "old")
		gauge(canaryWeight, float64(a.CanaryWeight)/100, service)
	}
}
