package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

var codeDataIncomplete = define(Definition{
	Code: "data-incomplete", Kind: "FAIL", Severity: Critical, Event: swarm.NewsFailed, Delay: immediately,
	Meaning: "A service's first start was cut short, so its data may be incomplete.",
	Remedy:  "Fix the cause and start over with empty data, as the message describes. `gitswarm restart` accepts the data as it is.",
})

// incompleteDataProblems reports the replicas of a stack whose first start was cut short.
func (s Snapshot) incompleteDataProblems(r swarm.StackRecord) (found []Problem) {
	for _, task := range s.Tasks[r.Name] {
		if task.Status.Incomplete == "" || !task.Status.State.Running() || task.Desired != swarm.DesiredRun || s.unobserved(task) {
			continue
		}
		text := fmt.Sprintf("the first start of %s was cut short, so its data in %s may be incomplete. To start over, %s. "+
			"To keep the data as it is, run `gitswarm restart %s --wait`", s.nameOf(task), task.Status.Incomplete, s.startOverAdvice(r, task), task.Service)
		found = append(found, Problem{
			Code: codeDataIncomplete, Subject: string(r.Name), Service: task.Service, Since: task.Status.Started,
			Text: text, Command: "gitswarm logs " + string(task.Service),
		})
	}
	return found
}

// startOverAdvice says how to give a task empty data.
func (s Snapshot) startOverAdvice(r swarm.StackRecord, task swarm.Task) string {
	content, _ := s.ContentOf(Target(r))
	service, _ := content.Service(task.Service.Name())
	empty := "empty that directory"
	switch mount := service.Task.StorageOf(task.Status.Incomplete).Mount; {
	case mount == nil || mount.Anonymous():
		return "remove the service and add it again"
	case mount.Kind == swarm.MountBind:
		empty = fmt.Sprintf("empty %s on %s", mount.Source, s.Hostname(task.Node))
	case mount.Kind == swarm.MountVolume:
		for _, volume := range s.Volumes {
			if volume.ID == swarm.NewVolumeID(task.ID.VolumeStack(task.Service), mount.Source) && volume.Node == task.Node && volume.Current() {
				empty = "run `" + s.releaseOption(volume).Command + "`"
			}
		}
	}
	return fmt.Sprintf("run `gitswarm stop %s --wait`, %s, and run `gitswarm start %[1]s`", r.Name, empty)
}

// incompleteDataOutcome ends a wait for a stack whose data only an operator can complete or accept. It
// ignores a task that a restart is about to replace.
func (w wait) incompleteDataOutcome(r swarm.StackRecord) (Outcome, bool) {
	for _, problem := range w.incompleteDataProblems(r) {
		name := problem.Service.Name()
		restarts := slices.ContainsFunc(w.Tasks[r.Name], func(t swarm.Task) bool {
			return t.Service == problem.Service && t.Run == nil && t.Status.State.Running() && t.Generation < r.Generation[name]
		})
		if !restarts && (len(w.goal.Services) == 0 || slices.Contains(w.goal.Services, name)) {
			return Outcome{CodeFailed, "failed", fmt.Sprintf("%s: %s", r.Name, problem.Text)}, true
		}
	}
	return Outcome{}, false
}
