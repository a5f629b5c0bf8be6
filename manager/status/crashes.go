package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	codeCrashLoop = define(Definition{
		Code: "crash-loop", Kind: "FAIL", Severity: Warning, Delay: time.Second,
		Meaning: "A replica keeps crashing and being restarted.",
		Remedy:  "Read the service's logs from before each exit. The problem ends when the replica stays up.",
	})
	codeOOMKilled = define(Definition{
		Code: "oom-killed", Kind: "FAIL", Severity: Warning, Delay: time.Second,
		Meaning: "The kernel's OOM killer ended a process of the service in the last 10 minutes.",
		Remedy:  "Raise the service's memory limit, or reduce what it or the node's other processes use.",
	})
)

const (
	crashLoopCount  = 3 // crashes of one replica within crashLoopWindow
	crashLoopWindow = time.Hour
	minStableRun    = 30 * time.Second
	oomWindow       = 10 * time.Minute
)

// crashProblems reports the services of a stack that crash repeatedly or run out of memory. A rollout judges
// its tasks itself, and the failures of a revision that no longer runs are history.
func (s Snapshot) crashProblems(r swarm.StackRecord) (found []Problem) {
	tasks := s.Tasks[r.Name]
	suspect := func(t swarm.Task) bool { return crashed(t) || !t.Status.LastOOMKill.IsZero() }
	if !slices.ContainsFunc(tasks, suspect) || isRolling(r) || r.IsStopped() || r.Removing {
		return nil
	}
	content, _ := s.ContentOf(Target(r))
	if content == nil {
		return nil
	}
	for _, service := range content.Services {
		id := swarm.NewServiceID(r.Name, service.Name)
		current := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool {
			return t.Service != id || t.Spec != service.Spec || t.Generation != r.Generation[service.Name] || t.Job || t.Run != nil ||
				t.Created.Before(r.Stop.Started) // the stop resolved its problems
		})
		oom, killed := s.oomProblem(current, service.Task.Limits.Memory, func() int64 {
			if s.MemoryPeaks == nil {
				return 0
			}
			return s.MemoryPeaks(r, content)[service.Name]
		})
		if killed {
			found = append(found, oom)
		}
		if loop, ok := s.crashLoopProblem(id, current); ok {
			if killed {
				loop.Cause = problemID(codeOOMKilled, oom.Subject)
			} else {
				loop.Cause = s.dependencyCause(r, content, service, 0)
			}
			found = append(found, loop)
		}
	}
	return found
}

// crashed reports whether a task ran and then failed without being asked to stop.
func crashed(t swarm.Task) bool {
	return t.Status.State == swarm.TaskFailed && endedByItself(t) && t.Status.Cause != swarm.CauseEnvironment
}

// crashLoopProblem describes the replica of a service that has crashed most often.
func (s Snapshot) crashLoopProblem(id swarm.ServiceID, tasks []swarm.Task) (Problem, bool) {
	var worst []swarm.Task
	for _, history := range byReplica(tasks, id) {
		crashes := s.recentCrashes(withPrunedCrashes(history))
		if len(crashes) > len(worst) || len(crashes) == len(worst) && len(worst) > 0 && crashes[0].ID < worst[0].ID {
			worst = crashes
		}
	}
	if len(worst) < crashLoopCount {
		return Problem{}, false
	}
	first, last := worst[0], worst[len(worst)-1]
	return Problem{
		Code: codeCrashLoop, Subject: string(id), Service: id, Since: first.Status.Since, Action: logs(id),
		Text: fmt.Sprintf("keeps crashing (%d times in %s): %s %s", len(worst), s.age(first.Status.Since), s.nameOf(last), shortMessage(last)),
	}, true
}

// withPrunedCrashes adds to a replica's history the predecessors of its last crash that a task history below
// crashLoopCount has pruned. Task.Restarts shows that they existed, and each ended when its successor was
// created. They are assumed to have crashed like that successor, after as long.
func withPrunedCrashes(history []swarm.Task) []swarm.Task {
	ended := 0
	for i := len(history) - 1; i >= 0 && ended < crashLoopCount-1; i-- {
		t := history[i]
		if t.Status.State.Live() {
			continue
		}
		if ended++; !crashed(t) || t.Restarts == 0 {
			break
		}
		if i == 0 || history[i-1].Restarts < t.Restarts-1 {
			t.Restarts, t.Status.Since, t.Created = t.Restarts-1, t.Created, t.Created.Add(t.Created.Sub(t.Status.Since))
			t.Status.Started = t.Created
			history = slices.Insert(history, i, t)
			i++ // visit it next
		}
	}
	return history
}

// recentCrashes returns a replica's crashes within crashLoopWindow of its last one, oldest first. It returns none
// once the replica has run twice as long as between any two of them: until then, it only looks healthy.
func (s Snapshot) recentCrashes(history []swarm.Task) []swarm.Task {
	crashes := slices.DeleteFunc(slices.Clone(history), func(t swarm.Task) bool { return !crashed(t) })
	if len(crashes) == 0 {
		return nil
	}
	last := crashes[len(crashes)-1].Status.Since
	if s.Now.Sub(last) >= crashLoopWindow {
		return nil
	}
	crashes = slices.DeleteFunc(crashes, func(t swarm.Task) bool { return last.Sub(t.Status.Since) >= crashLoopWindow })
	stableAfter := minStableRun
	for _, t := range crashes[1:] { // the first one may have run for weeks
		if !t.Status.Started.IsZero() {
			stableAfter = max(stableAfter, 2*t.Status.Since.Sub(t.Status.Started))
		}
	}
	newest := history[len(history)-1]
	if newest.Desired == swarm.DesiredRemove || serves(newest) && s.Now.Sub(newest.Status.Healthy) >= stableAfter {
		return nil
	}
	return crashes
}

// oomProblem describes the most recent OOM kill among the tasks of a service.
func (s Snapshot) oomProblem(tasks []swarm.Task, limit int64, peak func() int64) (problem Problem, found bool) {
	for _, t := range tasks {
		at, victim := t.Status.LastOOMKill, "a process of "+s.nameOf(t)
		if t.Status.OOM && crashed(t) {
			at, victim = t.Status.Since, s.nameOf(t)
		}
		if s.Now.Sub(at) < oomWindow && at.After(problem.Since) {
			found, problem = true, Problem{
				Code: codeOOMKilled, Subject: string(t.Service), Service: t.Service, Node: s.Hostname(t.Node), Since: at,
				Text:   fmt.Sprintf("ran out of memory: the kernel killed %s %s ago. %s", victim, s.age(at), s.memoryAdvice(t.Node, limit, peak())),
				Action: action(viewUsage, "stats", t.Service, "--since 1d"),
			}
		}
	}
	return problem, found
}

// memoryAdvice suggests a memory limit after an OOM kill. A limit hides how much the process wanted, so the
// suggestion is half as much again, or above the peak from before the limit. A higher limit would not help if it was
// the node that ran out.
func (s Snapshot) memoryAdvice(id swarm.NodeID, limit, peak int64) string {
	node := s.node(id).Description
	total, raised := node.Resources.Memory, max(limit+limit/2, peak+peak/4)
	switch {
	case limit == 0 && total == 0:
		return "Set a memory limit to protect the node's other services"
	case limit == 0:
		return fmt.Sprintf("It has no memory limit; one such as %s would protect the node's other services", bytesize.Limit(total/2))
	case node.Health.LowMemory || total > 0 && raised > total:
		return fmt.Sprintf("Its node has no room for a limit above %s, so move it or reduce what it uses", bytesize.Text(limit))
	}
	return fmt.Sprintf("Unless it leaks, raise its memory limit from %s to %s", bytesize.Text(limit), bytesize.Limit(raised))
}
