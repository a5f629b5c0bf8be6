package status

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gitswarm/gitswarm/swarm"
)

// PreStartResult is the outcome of a pre_start step in a rollout.
type PreStartResult struct {
	Step     string    `json:"step" doc:"service and position, as in web.pre_start[0]"`
	Task     string    `json:"task"`
	Hostname string    `json:"hostname"`
	Ended    time.Time `json:"ended"`
	Failed   bool      `json:"failed"`
	Message  string    `json:"message"`
	Output   string    `json:"output,omitempty" doc:"the end of stdout and stderr; only in the history"`
}

func (s Snapshot) preStartResults(results []swarm.PreStartResult, withOutput bool) (views []PreStartResult) {
	for _, r := range results {
		view := PreStartResult{
			Step: r.Step, Task: string(r.Task), Hostname: s.listedHostname(r.Node), Ended: r.Ended, Failed: r.Failed, Message: r.Message,
		}
		if withOutput {
			view.Output = strings.Map(withoutControl, r.Output)
		}
		views = append(views, view)
	}
	return views
}

// withoutControl keeps a container's output from sending commands to the user's terminal.
func withoutControl(r rune) rune {
	if unicode.IsControl(r) && r != '\n' && r != '\t' {
		return -1
	}
	return r
}

// preStartProblems reports a failing step that keeps a replica from starting outside a rollout.
func (s Snapshot) preStartProblems(r swarm.StackRecord) []Problem {
	tasks := s.Tasks[r.Name]
	for _, step := range tasks {
		if problem, ok := s.oneShotProblem(r, step); ok {
			return []Problem{problem}
		}
		if !step.IsPreStart() || step.Status.State <= swarm.TaskComplete {
			continue
		}
		waits := func(t swarm.Task) bool {
			return t.Replica() == step.Replica() && t.Spec == step.Run.Of && t.Desired == swarm.DesiredPrepare && t.Status.State.Live()
		}
		newer := func(t swarm.Task) bool {
			return t.IsPreStart() && t.Replica() == step.Replica() && !t.Status.State.Live() && t.Created.After(step.Created)
		}
		if slices.ContainsFunc(tasks, waits) && !slices.ContainsFunc(tasks, newer) {
			text := step.Run.Step + " failed and will be retried: " + cmp.Or(step.Excused, step.Status.Summary()) + s.restoredDataHint(r, step)
			return []Problem{{Code: codePreStartFailed, Service: step.Service, Subject: string(r.Name), Text: text, Action: logs(step.ID)}}
		}
	}
	return nil
}

// oneShotProblem reports a task of a one-shot service that has failed on restored data, and has no successor yet.
// The services that await it stay down.
func (s Snapshot) oneShotProblem(r swarm.StackRecord, task swarm.Task) (Problem, bool) {
	if task.Run != nil || !task.Job || task.Status.State != swarm.TaskFailed || task.Excused != "" || r.IsStopped() {
		return Problem{}, false
	}
	ended := func(t swarm.Task) bool {
		return t.Run == nil && t.Replica() == task.Replica() && !t.Status.State.Live() && t.Created.After(task.Created)
	}
	hint := s.restoredDataHint(r, task)
	text := task.Service.Name() + " failed: " + task.Status.Summary() + hint
	problem := Problem{Code: codePreStartFailed, Service: task.Service, Subject: string(r.Name), Text: text, Action: logs(task.ID)}
	return problem, hint != "" && !slices.ContainsFunc(s.Tasks[r.Name], ended)
}

// restoredDataHint names the ways out if a migration fails because a restore has made it run again.
func (s Snapshot) restoredDataHint(r swarm.StackRecord, task swarm.Task) string {
	mark := r.Restored[task.Service.Name()]
	var last swarm.Restore
	for _, restore := range s.Restores {
		switched := restore.Phase == swarm.RestoreResuming || restore.Phase == swarm.RestoreDone
		if switched && slices.Contains(restore.Staging.Clients.List(), task.Service) && restore.Staging.Began.After(last.Staging.Began) {
			last = restore
		}
	}
	if last.ID == "" || mark.SkipPreStart || task.Created.Before(mark.At) || task.Rollout != 0 {
		return ""
	}
	undone := s.shown(last.Volume)
	if last.Staging.Set != "" {
		undone = string(last.Service.Stack())
	}
	return "; its data was restored, so push a fix, repeat the restore with --skip-pre-start, or run `gitswarm volume undo " + undone + "`"
}
