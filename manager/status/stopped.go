package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Stopped describes a stack that an operator has stopped.
type Stopped struct {
	By       string    `json:"by,omitempty"`
	At       time.Time `json:"at"`
	Stopping int       `json:"stopping" doc:"containers on reachable nodes that have not exited yet"`

	Unreachable []string `json:"unreachable,omitempty" doc:"hostnames of nodes that are down and may still run containers of the stack"`
}

// markStopped overrides the runtime of a stopped stack.
func (s Snapshot) markStopped(r swarm.StackRecord, stack *Stack) {
	if !r.IsStopped() {
		return
	}
	stack.Runtime, stack.Stopped = RuntimeStopped, &Stopped{By: r.Stop.By, At: r.Stop.At}
	for _, task := range s.Tasks[r.Name] {
		affected := task.Run == nil || !task.ForRestore() && !task.Created.After(r.Stop.At)
		switch {
		case !affected || !task.Status.State.Live():
		case s.there(task.Node):
			stack.Stopped.Stopping++
		case s.node(task.Node).ID != "":
			stack.Stopped.Unreachable = append(stack.Stopped.Unreachable, s.Hostname(task.Node))
		}
	}
	slices.Sort(stack.Stopped.Unreachable)
	stack.Stopped.Unreachable = slices.Compact(stack.Stopped.Unreachable)
}

// awaitsStart reports whether a stopped stack will roll something out when it is started.
func awaitsStart(r swarm.StackRecord) bool {
	rolling := !r.Rollout.Phase.Ended() && r.Rollout.Phase != swarm.PhasePaused
	return r.IsStopped() && !r.Removing && (rolling || r.Rollout.To.Key() != r.Accepted.Key() && !quarantined(r, r.Accepted))
}

// finalDumpWindow is how long before a stop a dump still counts as having the final data. A dump
// cannot be taken afterwards.
const finalDumpWindow = 15 * time.Minute

// isFinalBackup reports whether the stack is stopped and needs no backup after b.
func isFinalBackup(r swarm.StackRecord, policy swarm.BackupPolicy, b swarm.Backup) bool {
	return r.IsStopped() && (b.Began.After(r.Stop.At) || policy.Dumps() && r.Stop.At.Sub(b.Ended) < finalDumpWindow)
}

func (s Snapshot) stoppedProblem(r swarm.StackRecord) Problem {
	willStart := func(restore swarm.Restore) bool {
		return r.Stop.Restore != "" && restore.Staging.Set == r.Stop.Restore && restore.Service.Stack() == r.Name && !restore.Phase.Ended()
	}
	if slices.ContainsFunc(s.Restores, willStart) {
		text := "stopped " + s.age(r.Stop.At) + " ago to restore its volumes, and starts again by itself"
		return Problem{Code: codeStackStopped, Since: r.Stop.At, Subject: string(r.Name), Text: text, Action: commandOnly("gitswarm volume restore " + string(r.Name) + " --cancel")}
	}
	text := "stopped " + s.age(r.Stop.At) + " ago"
	if r.Stop.By != "" {
		text += " by " + r.Stop.By
	}
	if awaitsStart(r) {
		text += "; " + shortCommit(Target(r).Revision) + " is deployed when it starts"
	}
	return Problem{Code: codeStackStopped, Since: r.Stop.At, Subject: string(r.Name), Text: text, Action: startStack(r.Name)}
}

// judgeStopped ends a wait for a stopped stack. A wait for the whole cluster ignores the stack
// unless it has something to deploy.
func (w wait) judgeStopped(r swarm.StackRecord) Outcome {
	text := fmt.Sprintf("%s is stopped → gitswarm start %[1]s", r.Name)
	if r.Problem != nil {
		if outcome, ok := problemOutcome(r); ok && outcome.Code == CodeRefused {
			return outcome
		}
	}
	if w.goal.Stack == "" && len(w.goal.Stacks) == 0 && r.Problem == nil && !awaitsStart(r) {
		return Outcome{CodeHealthy, "stopped", text}
	}
	return Outcome{CodeHeld, "stopped", text}
}
