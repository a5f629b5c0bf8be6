package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// progress: "3f2c91a web 2/5, w4 pulling 61%, deadline in 8m".
func (s Snapshot) progress(r swarm.StackRecord, stack Stack) string {
	if r.Removing {
		return "being removed"
	}
	text := shortCommit(r.Rollout.To.Revision)
	if r.Rollout.Phase == swarm.PhaseRollingBack {
		text = fmt.Sprintf("%s rolling back to %s: %s;", text, shortCommit(r.Healthy.Revision), r.Rollout.Why)
	}

	var parts []string
	for _, service := range stack.Services {
		if !service.Current.Full() {
			parts = append(parts, fmt.Sprintf("%s %d/%d", swarm.ServiceID(service.ID).Name(), service.Current.Well, service.Current.Of))
		}
	}
	for _, task := range s.Tasks[r.Name] {
		if task.Status.State == swarm.TaskPreparing && task.Status.Pulled > 0 && task.Status.Pulled < 100 {
			parts = append(parts, s.pullProgress(task))
		}
	}
	if reason := s.stillStarting(r); reason != "" && !s.steady {
		parts = append(parts, reason)
	}
	if stack.Rollout != nil && stack.Rollout.Deadline != nil && !s.steady {
		parts = append(parts, "deadline in "+Ago(stack.Rollout.Deadline.Sub(s.Now)))
	}
	parts = append(parts, s.analysisProgress(r)...)
	if why := r.Rollout.Why; why != "" && r.Rollout.Phase == swarm.PhaseProgressing {
		parts = append(parts, why)
	}
	if r.Rollout.Phase == swarm.PhaseRollingBack { // its Why is the failure, not what it waits for
		parts = append(parts, s.awaitedMembers(r)...)
	}
	if len(parts) == 0 {
		parts = []string{"all replicas replaced, monitoring"}
	}
	return text + " " + strings.Join(slices.Compact(parts), ", ")
}

// stillStarting returns the reason why a running task of the stack is not healthy yet, such as "web.1
// health check fails: connection refused". It returns "" if no task reports a reason.
func (s Snapshot) stillStarting(r swarm.StackRecord) string {
	for _, task := range s.Tasks[r.Name] {
		starting := task.Status.State == swarm.TaskStarting && task.Desired == swarm.DesiredRun
		explained := !task.Status.Closed.None() && !r.Rollout.Phase.Ended() // the rollout names closed ports itself
		if starting && task.Status.Message != "" && !explained && !s.unobserved(task) {
			return s.nameOf(task) + " " + shortMessage(task)
		}
	}
	return ""
}

// pullProgress describes the image pull of a task: "w4 pulling 61%".
func (s Snapshot) pullProgress(task swarm.Task) string {
	if s.steady {
		return s.Hostname(task.Node) + " pulling the image"
	}
	return fmt.Sprintf("%s pulling %d%%", s.Hostname(task.Node), task.Status.Pulled)
}

// shortMessage returns a task's status message in one line, and the command that shows the rest.
func shortMessage(task swarm.Task) string {
	summary := task.Status.Summary()
	if summary == strings.TrimSpace(task.Status.Message) {
		return summary
	}
	// Leave room for the command within the 200 bytes that gitswarm status prints of a line.
	const maxSummary = 100
	return fmt.Sprintf("%s (full output: gitswarm ps --all %s)", shorten.Bytes(summary, maxSummary), task.Service)
}

// FirstFew joins texts and counts what it leaves out.
func FirstFew(texts []string) string {
	const shown = 2
	if len(texts) <= shown {
		return strings.Join(texts, "; ")
	}
	return fmt.Sprintf("%s (+%d more)", strings.Join(texts[:shown], "; "), len(texts)-shown)
}

// Ago writes a span for people: "12s", "4m", "3h", "9d".
func Ago(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// leastID is how long an id is at least that is replaced in texts: shorter ones
// may be words.
const leastID = 16

// HostNames writes, in texts for people, the host names of nodes for their ids.
func HostNames(nodes []swarm.Node) *strings.Replacer {
	var pairs []string
	for _, node := range nodes {
		if name := node.Description.Hostname; name != "" && len(node.ID) >= leastID {
			pairs = append(pairs, string(node.ID), name)
		}
	}
	return strings.NewReplacer(pairs...)
}
