package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	stackHeld      = figure("stack_held", "1 while the stack's newest commit is held, by reason: window, after or blocked.", "stack", "reason")
	stackDetached  = figure("stack_detached", "1 while the stack runs without a source, because that was removed.", "stack")
	preStartFailed = figure("pre_start_failed", "1 if the step's last run in the current or last rollout failed, otherwise 0.", "stack", "step")
)

func collectOrder(to chan<- prometheus.Metric, stack status.Stack) {
	if reason := holdReason(stack.Problem); reason != "" {
		to <- prometheus.MustNewConstMetric(stackHeld, prometheus.GaugeValue, 1, stack.Name, reason)
	}
	if stack.Detached {
		to <- prometheus.MustNewConstMetric(stackDetached, prometheus.GaugeValue, 1, stack.Name)
	}
	if stack.Rollout == nil {
		return
	}
	failed := make(map[string]float64)
	for _, result := range stack.Rollout.PreStart {
		if failed[result.Step] = 0; result.Failed {
			failed[result.Step] = 1
		}
	}
	for step, value := range failed {
		to <- prometheus.MustNewConstMetric(preStartFailed, prometheus.GaugeValue, value, stack.Name, step)
	}
}

func holdReason(problem *status.StackProblem) string {
	switch {
	case problem == nil || problem.Hold == nil:
	case problem.Hold.Blocked:
		return "blocked"
	case problem.Hold.Opens != nil:
		return "window"
	case problem.Hold.After != "":
		return "after"
	}
	return ""
}
