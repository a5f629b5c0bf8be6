package costs

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	repetitions    = 7
	maxIdleMinutes = 3
	planSamples    = 3
	probeSamples   = 4
	probesInSample = 10
	quietPeriod    = 500 * time.Millisecond // longer than the agent and containerd batch their writes
	layerGCDelay   = 2 * time.Second        // as in nodeagent/runtime
)

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	os.Exit(m.Run())
}

func TestOperationsStayWithinTheirBudgets(t *testing.T) {
	n := startNode(t)
	setup := n.measure(func(s *sample) { n.settle(s, 3*time.Second) })
	for _, c := range []counter{raftDecisions, raftStatuses, fsyncsContainerd, processes, netlinkMessages, allocations, gitCacheBytes} {
		if setup.counts[c] == 0 {
			t.Fatalf("The first deployment shows no %s, so this test no longer sees them. Update it.", c)
		}
	}

	background := n.measureIdle()
	judge(t, idle, background, lowest)

	repeat := func(operation, times int, done func(store.Command) bool, command func(i int) []string) {
		var samples []*sample
		for i := range times {
			s := n.measure(func(s *sample) {
				n.run(command(i)...)
				if done != nil {
					n.await(s, done)
				}
				if operation == remove { // otherwise several removals would share one collection
					must(t, sleep.For(t.Context(), layerGCDelay))
				}
				n.settle(s, quietPeriod)
			})
			s.subtract(background)
			samples = append(samples, s)
		}
		judge(t, operation, samples, typical)
	}
	scale := func(replicas int) []string { return []string{"scale", fmt.Sprint("shop/scaled=", replicas)} }
	repeat(start, repetitions, reportsHealthy, func(i int) []string { return scale(2 + i) })
	repeat(replace, repetitions, endsRollout, func(int) []string { return []string{"restart", "shop/replaced"} })
	repeat(remove, repetitions, forgetsTask, func(i int) []string { return scale(repetitions - i) })
	repeat(plan, planSamples, nil, func(i int) []string { return []string{"plan", "--against", "main", n.pushBranch(i)} })

	judge(t, probe, n.measureProbes(background), lowest) // last, because the node never settles again
}

// subtract removes what the daemon's timers would have added in the same time without the operation.
func (s *sample) subtract(background []*sample) {
	for c := range numCounters {
		if c.continuous() {
			s.counts[c] = math.Round(s.counts[c] - lowest(background, c).counts[c]*s.elapsed.Minutes())
		}
	}
}

// measureProbes deploys a container with a health check, and returns counts per probe. They are rounded up, so
// that a single extra event in a sample shows. Timers and late work of the deployment do not recur in every sample.
func (n *node) measureProbes(background []*sample) (samples []*sample) {
	n.measure(func(*sample) { n.deployChecked() })
	for range probeSamples {
		s := n.measure(func(s *sample) {
			n.awaitSample(s, "the health check has run often enough", func() bool { return s.probes() >= probesInSample })
		})
		s.subtract(background)
		for c := range numCounters {
			s.counts[c] = math.Ceil(max(0, s.counts[c]) / float64(s.probes()))
		}
		samples = append(samples, s)
	}
	return samples
}

func reportsHealthy(c store.Command) bool {
	return c.ReportStatus != nil && slices.ContainsFunc(c.ReportStatus.Tasks, func(r store.TaskReport) bool {
		return r.Status.State == swarm.TaskHealthy
	})
}

func endsRollout(c store.Command) bool { return c.Decide != nil && c.Decide.Decision.Ended != nil }
func forgetsTask(c store.Command) bool { return c.Decide != nil && len(c.Decide.Decision.Forget) > 0 }

// measureIdle returns counts per elapsed minute. A minute can include late work of the deployment, or
// a timer at both of its ends. Neither recurs, so a minute that is over budget is followed by another.
func (n *node) measureIdle() (samples []*sample) {
	for over := true; over && len(samples) < maxIdleMinutes; {
		s := n.measure(func(*sample) { must(n.t, sleep.For(n.t.Context(), time.Minute)) })
		samples, over = append(samples, s), false
		for c := range numCounters {
			s.counts[c] = math.Ceil(s.counts[c] / s.elapsed.Minutes())
			over = over || lowest(samples, c).counts[c] > budgets[c][idle]
		}
	}
	return samples
}

// typical picks the sample that stands for an operation. A change in the code shows in every sample,
// so the median ignores only what batching saves or a timer adds now and then. Where timers and load
// can add to most samples, the lowest is the closest to the operation's own cost.
func typical(samples []*sample, c counter) *sample {
	if c.continuous() || c == raftOther {
		return lowest(samples, c)
	}
	return sorted(samples, c)[len(samples)/2]
}

func lowest(samples []*sample, c counter) *sample { return sorted(samples, c)[0] }

func sorted(samples []*sample, c counter) []*sample {
	return slices.SortedFunc(slices.Values(samples), func(a, b *sample) int { return cmp.Compare(a.counts[c], b.counts[c]) })
}

// judge logs all counts of an operation, and fails the test for each that exceeds its budget.
func judge(t *testing.T, operation int, samples []*sample, pick func([]*sample, counter) *sample) {
	t.Helper()
	table := fmt.Sprintf("%s\n%-36s %7s %7s  samples", operationNames[operation], "", "count", "budget")
	for c := range numCounters {
		picked, budget := pick(samples, c), budgets[c][operation]
		table += fmt.Sprintf("\n%-36s %7.0f %7.0f ", c, picked.counts[c], budget)
		for _, s := range samples {
			table += fmt.Sprintf(" %.0f", s.counts[c])
		}
		if picked.counts[c] > budget {
			t.Errorf("%s: %s costs %.0f, but the budget is %.0f.\n"+
				"Remove the extra work. If it is needed, raise the budget in test/costs/budgets_test.go and say why in the commit.\n%s",
				c, operationNames[operation], picked.counts[c], budget, strings.Join(picked.details[c], "\n"))
		}
	}
	t.Log(table)
}
