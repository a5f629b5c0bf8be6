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
			text := step.Run.Step + " failed and will be retried: " + cmp.Or(step.Excused, step.Status.Summary())
			return []Problem{{Code: codePreStartFailed, Service: step.Service, Subject: string(r.Name), Text: text, Command: "gitswarm logs " + string(step.ID)}}
		}
	}
	return nil
}
