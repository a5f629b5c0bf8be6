package dispatcher

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// The members of a cluster reach each other by name before they are healthy and while they leave. A
// task therefore has its names as soon as it has addresses, so that they are on every node before its
// container starts.

// unlistedTask is a live task that is not a backend of its service.
type unlistedTask struct {
	swarm.Backend
	precedence int // the lowest one gets a name that several tasks claim
	created    time.Time
}

func newUnlistedTask(t swarm.Task, hostname string) unlistedTask {
	precedence := 2
	switch {
	case t.Desired == swarm.DesiredRun:
		precedence = 0
	case t.Status.State.Running():
		precedence = 1
	}
	return unlistedTask{swarm.Backend{Task: t.ID, Slot: t.Slot, Node: t.Node, Addresses: t.Addresses, Hostname: hostname}, precedence, t.Created}
}

// namedTasks returns AssignedService.Named. A slot's name or a hostname goes to a backend if one has it,
// and otherwise to a single task: one that is to run, then one that is stopping, then one that waits.
func namedTasks(backends []swarm.Backend, tasks []unlistedTask) (named []swarm.Backend) {
	if len(tasks) == 0 {
		return nil
	}
	slots, hostnames := make(map[int]bool), make(map[string]bool)
	for _, b := range backends {
		slots[b.Slot], hostnames[b.Hostname] = true, true
	}
	slices.SortFunc(tasks, func(a, b unlistedTask) int {
		return cmp.Or(cmp.Compare(a.precedence, b.precedence), a.created.Compare(b.created), cmp.Compare(a.Task, b.Task))
	})
	for _, task := range tasks {
		if slots[task.Slot] {
			task.Slot = 0
		}
		if hostnames[task.Hostname] {
			task.Hostname = ""
		}
		slots[task.Slot], hostnames[task.Hostname] = true, true
		named = append(named, task.Backend)
	}
	return named
}

// withoutNamedTasks returns an assignment without the field that swarm.ReplicaLevel added.
func withoutNamedTasks(part swarm.Assignment) swarm.Assignment {
	part.Services = slices.Clone(part.Services) // shared with other sessions
	for i := range part.Services {
		part.Services[i].Named = nil
	}
	return part
}
