package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// discardedFiles warns of each service whose containers the plan ends, if they have written files into a
// mounted directory of the repository. stackView is the stack as it runs, and next is nil if it is removed.
// A node that does not respond in time is left out.
func (p *planner) discardedFiles(ctx context.Context, stackView reconciler.View, next *swarm.Stack, plan swarm.Plan) (found []swarm.Finding) {
	services := make(map[swarm.TaskID]swarm.ServiceID)
	var tasks []swarm.TaskID
	for _, task := range stackView.Tasks {
		running, _ := placement.ServiceOf(stackView, task)
		planned, _ := next.Service(running.Name)
		if task.Status.State.Running() && !task.Job && discardsWrites(&running.Task, &planned.Task) && endsTask(plan, task) {
			tasks, services[task.ID] = append(tasks, task.ID), task.Service
		}
	}
	if len(tasks) == 0 || p.agents.usage == nil {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, lookTimeout)
	defer stop()
	usage, _ := p.agents.usage.Stats(ctx, tasks) // it has the results of the other nodes
	for _, u := range usage {
		id := services[u.Task]
		if u.Modified == "" || id == "" || slices.ContainsFunc(found, func(f swarm.Finding) bool { return f.Service == id.Name() }) {
			continue
		}
		found = append(found, swarm.Finding{
			Rule: "services." + id.Name() + ".volumes", Class: swarm.Warned, Service: id.Name(),
			Text: fmt.Sprintf("this change discards the files that %s has written into a mounted directory of the repository, such as %.200q. "+
				"They are set aside for a day, see `gitswarm volume inspect %s`. Mount a volume there to keep them", id.Name(), u.Modified, hostdir.WrittenVolume(id)),
		})
	}
	return found
}

// discardsWrites reports whether a container has a writable mounted directory that no volume of its
// successor inherits.
func discardsWrites(running, planned *swarm.TaskSpec) bool {
	return slices.ContainsFunc(running.Files, func(f swarm.File) bool {
		heir := planned.StorageOf(f.Target).Mount
		inherited := heir != nil && heir.Kind == swarm.MountVolume && heir.Source != "" && heir.Target == f.Target
		return f.Kind == swarm.FileDirectory && f.Writable && !inherited
	})
}

func endsTask(plan swarm.Plan, task swarm.Task) bool {
	return slices.ContainsFunc(plan.Steps, func(step swarm.Step) bool {
		if step.Verb == swarm.Remove {
			return step.Service == "" || step.Service == task.Service.Name()
		}
		return step.Task == task.ID && (step.Verb == swarm.Replace || step.Verb == swarm.Stop)
	})
}
