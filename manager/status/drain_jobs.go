package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/runningjobs"
	"github.com/gitswarm/gitswarm/swarm"
)

// jobWaits describes the tasks on a node that a drain leaves alone until a job has finished.
func (s Snapshot) jobWaits(node swarm.NodeID) (waits []string) {
	for _, record := range s.Stacks {
		for _, task := range s.Tasks[record.Name] {
			if task.Node != node {
				continue
			}
			if wait := s.jobWait(record, task); wait != "" {
				waits = append(waits, wait)
			}
		}
	}
	return waits
}

// jobWait describes the job that stopping a task would interrupt, or returns "".
func (s Snapshot) jobWait(record swarm.StackRecord, task swarm.Task) string {
	stack := runningjobs.Stack{Tasks: s.Tasks[record.Name], Up: s.there}
	stack.Accepted, _ = s.ContentOf(record.Accepted)
	stack.Healthy, _ = s.ContentOf(record.Healthy)
	job, found := stack.Needing(task)
	name := func(t swarm.Task) string {
		switch {
		case t.IsPreStart():
			return t.Run.Step
		case t.Run != nil:
			return t.Service.Name()
		}
		return swarm.SlotName(t.Service.Name(), t.Slot)
	}
	switch {
	case !found:
		return ""
	case job.ID == task.ID:
		return fmt.Sprintf("%s/%s is running, and may finish first", record.Name, name(job))
	}
	return fmt.Sprintf("%s/%s waits for %s to finish, which depends on it", record.Name, name(task), name(job))
}
