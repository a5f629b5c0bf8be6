package daemon

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	problemCounts = figure("problems", "Number of problems in `gitswarm status` by severity, without consequences.", "severity")
	problemInfo   = figure("problem", "1 for each problem in `gitswarm status`. The cause is the code of the problem that it is a consequence of.",
		"code", "severity", "subject", "stack", "cause")
	serviceProblems = figure("service_problems", "1 for each reason that a service needs attention.", "service", "reason")
)

// collectProblems exports the problems of a status page, whatever their codes.
func collectProblems(to chan<- prometheus.Metric, page status.Status) {
	counts := zeroCounts(string(status.Critical), string(status.Warning), string(status.Info))
	series := map[[5]string]bool{}
	for _, p := range page.Problems {
		cause, _, _ := strings.Cut(p.Cause, ":")
		series[[5]string{string(p.Code), string(p.Severity), p.Subject, string(p.Stack), cause}] = true
		if cause == "" {
			counts[string(p.Severity)]++
		}
	}
	for labels := range series {
		labels[2] = strings.ToValidUTF8(labels[2], "?") // a node chooses its hostname
		to <- prometheus.MustNewConstMetric(problemInfo, prometheus.GaugeValue, 1, labels[:]...)
	}
	for severity, n := range counts {
		to <- prometheus.MustNewConstMetric(problemCounts, prometheus.GaugeValue, float64(n), severity)
	}
	for _, c := range page.Conditions() {
		to <- prometheus.MustNewConstMetric(serviceProblems, prometheus.GaugeValue, 1, string(c.Service), c.Reason)
	}
}
