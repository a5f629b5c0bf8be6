package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Debounce intervals for the events that report a stack going down or recovering. They apply only
// outside rollouts, which emit their own events. A crash-looping service does not count as
// recovered between crashes, so it produces a single event.

const (
	failureDebounce  = 10 * time.Second // long enough for a restart to fix it
	recoveryDebounce = 30 * time.Second
)

// StartGrace is how long a stack may lack replicas after `gitswarm start` without an event or an alert.
const StartGrace = 2 * time.Minute

// News is a change in a stack's runtime state that should be recorded as an event.
type News struct {
	Runtime Runtime   // state to report now; empty if there is nothing to report
	Text    string    // event text, printed after the stack name
	Since   time.Time // when the state began to differ from the last report; zero if it does not differ
	AskAt   time.Time // when to re-evaluate even if nothing changes; zero means never
}

// NewsOf compares a stack's runtime state with the last reported state, which is stored in the
// stack's record. The caller must pass in the Since field of the previous result.
func (s Snapshot) NewsOf(r swarm.StackRecord, since time.Time) News {
	rolling := r.Rollout.Phase == swarm.PhaseProgressing || r.Rollout.Phase == swarm.PhaseRollingBack
	if rolling || r.IsStopped() || r.Removing || r.Healthy.Content == "" {
		return News{}
	}
	if r.Rollout.To.Key() != r.Accepted.Key() {
		r.Accepted = r.Healthy // the accepted revision is not rolled out yet, so do not expect its replicas
	}
	reported := cmp.Or(Runtime(r.Told), RuntimeHealthy)
	stack := s.stackOf(r)
	switch {
	case stack.Runtime == RuntimeUnknown:
		return News{Since: since}
	case stack.Runtime == RuntimeHealthy && s.justRestarted(r):
		if reported != RuntimeHealthy {
			since = time.Time{}
		}
		return News{Since: since, AskAt: s.Now.Add(lastsEnough)}
	case stack.Runtime == reported:
		return News{}
	case reported == RuntimeHealthy && s.onlyPlannedStops(r, stack):
		return News{AskAt: s.Now.Add(failureDebounce)}
	case reported == RuntimeHealthy && s.Now.Before(r.Stop.Started.Add(StartGrace)):
		return News{AskAt: r.Stop.Started.Add(StartGrace)}
	case reported == RuntimeHealthy && s.isWaking(r):
		return News{AskAt: s.Now.Add(failureDebounce)}
	case since.IsZero():
		since = s.Now
	}

	debounce := recoveryDebounce
	if severity(stack.Runtime) > severity(reported) {
		debounce = failureDebounce
		if r.Preview != nil && slices.ContainsFunc(s.Tasks[r.Name], lacksNode) {
			debounce = 0 // no restart helps, and a commit that is pushed meanwhile would get a successful status
		}
	}
	if due := since.Add(debounce); s.Now.Before(due) {
		return News{Since: since, AskAt: due}
	}
	return News{Runtime: stack.Runtime, Text: runtimeEventText(stack)}
}

// isWaking reports whether a preview lacks replicas or responses only because its containers are new.
// That is routine after an idle period, and reporting it would fail the pull request's commit status.
func (s Snapshot) isWaking(r swarm.StackRecord) (waking bool) {
	if r.Preview == nil {
		return false
	}
	for _, task := range s.Tasks[r.Name] {
		switch state, age := task.Status.State, s.Now.Sub(task.Created); {
		case task.Run != nil:
		case state == swarm.TaskFailed || state == swarm.TaskRejected:
			if s.Now.Sub(task.Status.Since) < StartGrace {
				return false
			}
		case lacksNode(task):
			return false
		case state < swarm.TaskHealthy:
			waking = waking || age < defaultProgressDeadline
		case state.Live() && age < StartGrace: // without a health check, it may not be listening yet
			failing, _ := s.failingRequests(task.Service, "")
			waking = waking || failing.Root.Unavailable()
		}
	}
	return waking
}

// lacksNode reports whether no node can run a replica's task.
func lacksNode(task swarm.Task) bool {
	return task.Run == nil && task.Node == "" && task.Status.State.Live()
}

// justRestarted reports whether the stack has a task that recently replaced a failed task. Such a
// task has not run long enough to count as stable.
func (s Snapshot) justRestarted(r swarm.StackRecord) bool {
	content, _ := s.ContentOf(Target(r))
	if content == nil {
		return false
	}
	for _, service := range content.Services {
		if s.count(r, service, s.Tasks[r.Name]).restarted {
			return true
		}
	}
	return false
}

func severity(runtime Runtime) int {
	return map[Runtime]int{RuntimeDegraded: 1, RuntimeDown: 2}[runtime]
}

func runtimeEventText(stack Stack) string {
	if !slices.ContainsFunc(stack.Services, lacksReplicas) {
		for _, service := range stack.Services {
			if service.Unreachable != "" {
				return "is partly unreachable: " + service.Unreachable
			}
		}
	}
	text := map[Runtime]string{
		RuntimeHealthy: "is healthy again", RuntimeDegraded: "lost replicas: ", RuntimeDown: "went down: ",
	}[stack.Runtime]
	if stack.Runtime == RuntimeDegraded && stack.Replicas.Well == stack.Replicas.Of { // a network path is blocked
		text = "is degraded: "
	}
	if strings.HasSuffix(text, ": ") {
		text += downText(stack)
	}
	return text
}
