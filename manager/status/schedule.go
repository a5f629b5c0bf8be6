package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Starts is the schedule and latest result of a cron job.
type Starts struct {
	Schedule string     `json:"schedule"`
	TimeZone string     `json:"timeZone,omitempty" doc:"defaults to UTC"`
	Next     *time.Time `json:"next,omitempty"`
	Waits    string     `json:"waits,omitempty" doc:"why a run that is due has not started"`
	Last     *time.Time `json:"last,omitempty" doc:"scheduled time of the latest run"`
	Result   string     `json:"result,omitempty" doc:"result of the last finished run: complete, or why it failed"`
	Failed   bool       `json:"failed,omitempty" doc:"the last finished run failed"`
}

// startsOf returns the cron status of a service, or nil if it has no schedule.
func startsOf(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) *Starts {
	if service.Schedule.Line == "" {
		return nil
	}
	due := r.Due[service.Name]
	starts := &Starts{Schedule: service.Schedule.Line, TimeZone: service.Schedule.Zone, Next: optionalTime(due.At), Waits: due.Why}
	var last, finished swarm.Task
	for _, task := range tasks {
		if task.Run == nil || task.Run.Due.IsZero() || task.Service.Name() != service.Name {
			continue
		}
		if task.Created.After(last.Created) {
			last = task
		}
		if task.Created.After(finished.Created) && !task.Status.State.Live() {
			finished = task
		}
	}
	if last.Run != nil {
		starts.Last = &last.Run.Due
	}
	if rerun, ok := successfulRerun(finished, tasks); ok {
		finished = rerun
	}
	if finished.Run != nil {
		starts.Result = finished.Status.State.String()
		if starts.Failed = finished.Status.State > swarm.TaskStopped; starts.Failed {
			starts.Result = cmp.Or(finished.Status.Message, starts.Result)
		}
	}
	return starts
}

// successfulRerun returns a manual run that succeeded after the given run of the same job.
func successfulRerun(run swarm.Task, tasks []swarm.Task) (swarm.Task, bool) {
	for _, task := range tasks {
		if task.Service == run.Service && task.IsSuccessfulRerun() && task.Created.After(run.Created) {
			return task, true
		}
	}
	return swarm.Task{}, false
}

// LastByClock reports whether a task is the most recent scheduled run of a cron job. That run stays
// in the task list after it has finished, and shows the time of the next run.
func (s Snapshot) LastByClock(task swarm.Task) bool {
	if task.Run == nil || task.Run.Due.IsZero() {
		return false
	}
	return !slices.ContainsFunc(s.Tasks[task.Service.Stack()], func(t swarm.Task) bool {
		return t.Service == task.Service && t.Run != nil && !t.Run.Due.IsZero() && t.Created.After(task.Created)
	})
}

// withNextRun appends the time until the next run to a task's status message. It does so only for
// the latest run of a cron job.
func withNextRun(s Snapshot, record *swarm.StackRecord, task swarm.Task, message string) string {
	due, known := record.Due[task.Service.Name()]
	if !known || !s.LastByClock(task) {
		return message
	}
	next := "next run in " + Ago(due.At.Sub(s.Now))
	if message == "" {
		return next
	}
	return message + "; " + next
}
