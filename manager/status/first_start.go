package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

var codeDataIncomplete = define(Definition{
	Code: "data-incomplete", Kind: "FAIL", Severity: Critical, Delay: immediately,
	Meaning: "A service's first start was cut short, so its data may be incomplete.",
	Remedy:  "Fix the cause and start over with empty data, as `gitswarm status` describes. `gitswarm restart` accepts the data as it is.",
})

// incompleteDataProblems reports the replicas of a stack whose first start was cut short.
func (s Snapshot) incompleteDataProblems(r swarm.StackRecord) (found []Problem) {
	for _, task := range s.Tasks[r.Name] {
		if task.Status.Incomplete == "" || !task.Status.State.Running() || task.Desired != swarm.DesiredRun || s.unobserved(task) {
			continue
		}
		keep := newOption("adopt", "If the log shows that nothing is missing, keep the data", restart(task.Service).with("--wait"))
		found = append(found, Problem{
			Code: codeDataIncomplete, Subject: string(r.Name), Service: task.Service, Since: task.Status.Started,
			Text:   fmt.Sprintf("the first start of %s was cut short, so its data in %s may be incomplete", s.nameOf(task), task.Status.Incomplete),
			Action: logs(task.Service), Advice: &Advice{[]Option{keep, s.startOverOption(r, task)}},
		})
	}
	return found
}

// incompleteData is like unreachable, for a service whose first start was cut short.
func (s Snapshot) incompleteData(r swarm.StackRecord, service swarm.Service) string {
	for _, task := range s.Tasks[r.Name] {
		if task.Status.Incomplete != "" && task.Service.Name() == service.Name && serves(task) {
			return "the first start of " + s.nameOf(task) + " was cut short"
		}
	}
	return ""
}

// startOverOption says how to give a task empty data.
func (s Snapshot) startOverOption(r swarm.StackRecord, task swarm.Task) Option {
	const fix = "Otherwise fix the cause, and start over"
	content, _ := s.ContentOf(Target(r))
	service, _ := content.Service(task.Service.Name())
	service = service.Replica(task.Slot)
	mount, dir := service.Task.StorageOf(task.Status.Incomplete).Mount, task.Status.Incomplete
	switch {
	case mount == nil || mount.Anonymous():
		return Option{Kind: "release", Text: fix + " by removing the service and adding it again"}
	case mount.Kind == swarm.MountBind:
		dir = mount.Source + " on " + s.Hostname(task.Node)
	case mount.Kind == swarm.MountVolume:
		for _, volume := range s.Volumes {
			if volume.ID == swarm.NewVolumeID(task.ID.VolumeStack(task.Service), mount.Source) && volume.Node == task.Node && volume.Current() {
				abandon := s.abandonCommand(volume)
				if old, ok := leftByMove(s.copiesOf(volume.ID), volume); ok { // it would take the volume's place
					abandon = fmt.Sprintf("gitswarm volume rm %s --node %s && %s", s.shown(volume.ID), s.nodeArgument(old.Node), abandon)
				}
				command := fmt.Sprintf("gitswarm stop %s --wait && %s && gitswarm start %[1]s", r.Name, abandon)
				return newOption("release", fix+" with an EMPTY volume", commandOnly(command))
			}
		}
	}
	return Option{Kind: "release", Text: fix + ": stop the stack, empty " + dir + ", and start it again"}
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
			return Outcome{CodeFailed, "failed", fmt.Sprintf("%s: %s → gitswarm status %[1]s", r.Name, problem.Text)}, true
		}
	}
	return Outcome{}, false
}
