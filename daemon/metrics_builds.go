package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	buildState    = figure("build_state", "1 for the state of the build of a service's newest revision.", "service", "state")
	buildDuration = figure("build_duration_seconds", "Duration of the build of a service's newest revision, once it has ended.", "service")
)

func collectBuilds(to chan<- prometheus.Metric, stack status.Stack) {
	seen := map[string]bool{} // a build also lists its former users, and a duplicate series fails the scrape
	for _, build := range stack.Builds {
		for _, name := range build.Services {
			service := stack.Name + "/" + name
			if seen[service] {
				continue
			}
			seen[service] = true
			to <- prometheus.MustNewConstMetric(buildState, prometheus.GaugeValue, 1, service, string(build.State))
			if build.Started != nil && build.Finished != nil {
				to <- prometheus.MustNewConstMetric(buildDuration, prometheus.GaugeValue, build.Finished.Sub(*build.Started).Seconds(), service)
			}
		}
	}
}
