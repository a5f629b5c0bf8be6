package stack

import (
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/internal/util/prose"
)

const listedPaths = 3 // of each ranking, unless the output is wide

// writePaths lists the slowest and the most often failing paths. Nodes have escaped what visitors sent.
func (s usageScreen) writePaths(paths chart.StackPaths) {
	if s.Output == "" {
		paths.Slowest = paths.Slowest[:min(listedPaths, len(paths.Slowest))]
		paths.Failing = paths.Failing[:min(listedPaths, len(paths.Failing))]
	}
	if len(paths.Slowest) > 0 {
		s.printf("\n")
	}
	for _, p := range paths.Slowest {
		s.printf("%-9s %s %s: %s on average, at most %s, in %s\n", "slowest", p.Service, p.Path,
			secondsText(p.Mean), secondsText(p.Max), prose.Plural(int64(p.Requests), "request"))
	}
	for _, p := range paths.Failing {
		s.printf("%-9s %s %s: %d of %s\n", "failing", p.Service, p.Path, p.Errors, prose.Plural(int64(p.Requests), "request"))
	}
}
