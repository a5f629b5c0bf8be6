package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// pushStacks commits n stacks with the same Compose file.
func (s *site) pushStacks(n int, text string) {
	s.Helper()
	files := make(map[string]string)
	for i := range n {
		files[fmt.Sprintf("s%02d/compose.yaml", i)] = text
	}
	s.push(files)
}

// untilPhases waits until the given numbers of stacks are in each of the phases.
func (s *site) untilPhases(want map[swarm.Phase]int) {
	s.Helper()
	s.until(fmt.Sprint("stacks by phase: ", want), func(view *store.View) bool {
		got := make(map[swarm.Phase]int)
		for record := range view.EachStack() {
			got[record.Rollout.Phase]++
		}
		return fmt.Sprint(got) == fmt.Sprint(want)
	})
}

func monitoredForAnHour(text string) string {
	return strings.Replace(text, "monitor: 0s", "monitor: 1h", 1)
}

func TestStacksWaitForStartingTasksButNotForMonitoredOnes(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Resources.NanoCPUs = 2e9 })
	s.withAgentPaused(func() {
		s.pushStacks(20, monitoredForAnHour(web("1", "")))
		s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: 8, swarm.PhaseWaiting: 12})
	})
	s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: 20})
}

func TestStuckRolloutsDoNotStarveOthers(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Resources.NanoCPUs = 2e9 })
	s.withAgentPaused(func() {
		s.pushStacks(20, web("1", ""))
		s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: 8, swarm.PhaseWaiting: 12})
		var report store.ReportStatus
		s.until("eight placed tasks", func(view *store.View) bool {
			report.Tasks = nil
			for _, task := range view.TasksOn("n1") {
				report.Tasks = append(report.Tasks, store.TaskReport{Task: task.ID, Status: swarm.TaskStatus{State: swarm.TaskStarting}})
			}
			return len(report.Tasks) == 8
		})
		s.propose(store.Command{ReportStatus: &report})

		// The cluster's clock skips most of the minute. Nothing is written when the rest has passed.
		_, err := s.config.Store.Propose(s.Context(), store.Command{At: time.Now().Add(59 * time.Second), ReportStatus: &report})
		must(t, err)
		s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: 8 + placement.MaxRolling, swarm.PhaseWaiting: 12 - placement.MaxRolling})
	})
}

func TestLargeStacksDoNotRollOutOneByOne(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.withAgentPaused(func() {
		s.pushStacks(placement.MaxRolling+1, web("1", "    scale: 20\n"))
		s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: placement.MaxRolling, swarm.PhaseWaiting: 1})
	})
	s.untilPhases(map[swarm.Phase]int{swarm.PhaseHealthy: placement.MaxRolling + 1})
}

func TestStartFirstRolloutsWaitForTheRoomThatOthersHold(t *testing.T) {
	s := newSite(t)
	text := func(tag string) string {
		s.image(tag)
		return strings.Replace(web(tag, ""), "0s}", "0s, order: start-first}, resources: {reservations: {memory: 1G}}", 1)
	}
	s.set("n1", "", func(n *swarm.Node) { n.Description.Resources.Memory = 13<<30 + 1<<29 })
	s.pushStacks(8, text("1"))
	s.untilPhases(map[swarm.Phase]int{swarm.PhaseHealthy: 8})
	s.pushStacks(8, monitoredForAnHour(text("2")))
	s.untilPhases(map[swarm.Phase]int{swarm.PhaseProgressing: 5, swarm.PhaseWaiting: 3})
}
