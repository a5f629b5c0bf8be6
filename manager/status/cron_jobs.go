package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// CronState is the state of a cron job.
type CronState int

// Cron job states.
const (
	CronUnknown CronState = iota // no run has finished yet, or a run was skipped since the last one
	CronOK                       // the last run succeeded before the next one was due
	CronFailed                   // the last run failed
	CronHung                     // a run is still in progress and the next one is due
	CronLate                     // the last run finished, or was replaced, after the next one was due
	CronBlocked                  // a run is due but cannot be scheduled on any node
)

// CronJob is the state of a scheduled service, derived from its runs.
type CronJob struct {
	Service swarm.ServiceID
	State   CronState
	Reason  string
	Since   time.Time // scheduled time of the run that State refers to
	Recheck time.Time // when a run in progress becomes CronHung; zero if there is no such run
}

// CronJobs returns the state of each cron job in a stack, sorted by name. It returns nil if
// s.NextRun is not set.
func (s Snapshot) CronJobs(r swarm.StackRecord) []CronJob {
	if s.NextRun == nil {
		return nil
	}
	var jobs []CronJob
	for _, name := range slices.Sorted(maps.Keys(r.Due)) {
		job := s.cronJob(swarm.NewServiceID(r.Name, name), r.Due[name])
		if job.State == CronLate && job.Since.Before(r.Stop.At) { // `gitswarm stop` may have ended that run
			job = CronJob{Service: job.Service, Recheck: job.Recheck}
		}
		jobs = append(jobs, job)
	}
	return jobs
}

func (s Snapshot) cronJob(id swarm.ServiceID, due swarm.Due) CronJob {
	// The deadline of a run is the next scheduled start.
	deadline := func(task swarm.Task) time.Time {
		next, err := s.NextRun(due.Schedule.Line, due.Schedule.Zone, task.Created)
		if err != nil {
			return due.At
		}
		return next
	}
	job := CronJob{Service: id}
	var last swarm.Task
	for _, task := range s.Tasks[id.Stack()] {
		if task.Service != id || task.Run == nil || task.ForRestore() {
			continue
		}
		scheduled := !task.Run.Due.IsZero()
		switch {
		case !task.Status.State.Live():
			if scheduled && task.Created.After(last.Created) {
				last = task
			}
		case !scheduled && due.Schedule.Overlap == swarm.OverlapAllow: // this manual run blocks nothing
		case !s.Now.Before(deadline(task)):
			job.State, job.Since = CronHung, task.Created
			job.Reason = fmt.Sprintf("%s is still running after %s and the next run is due", task.ID, Ago(s.Now.Sub(task.Created)))
			return job
		case job.Recheck.IsZero() || deadline(task).Before(job.Recheck):
			job.Recheck = deadline(task)
		}
	}

	rerun, recovered := successfulRerun(last, s.Tasks[id.Stack()])
	switch state := last.Status.State; {
	case due.Why != "":
		job.State, job.Since, job.Reason = CronBlocked, due.At, "cannot start: "+due.Why
	case last.Run == nil:
	case state > swarm.TaskStopped && recovered:
		job.State, job.Since = CronOK, rerun.Created
	case state > swarm.TaskStopped:
		job.State, job.Since, job.Reason = CronFailed, last.Run.Due, cmp.Or(last.Status.Message, state.String())
	case state == swarm.TaskStopped || last.Status.Since.After(deadline(last)):
		job.State, job.Since = CronLate, last.Run.Due
		job.Reason = fmt.Sprintf("%s had not finished when the next run was due", last.ID)
	case !deadline(last).Before(due.At):
		job.State, job.Since = CronOK, last.Run.Due
	}
	return job
}

// cronProblems reports cron jobs that failed, are overdue or cannot start. They do not affect the health of
// their stacks.
func (s Snapshot) cronProblems() (found []Problem) {
	for _, r := range s.examined() {
		for _, job := range s.CronJobs(r) {
			p := Problem{Subject: string(r.Name), Service: job.Service, Since: job.Since, Action: action(viewJob, "logs", job.Service)}
			p.origin = &origin{reason: "cron_overdue", services: []swarm.ServiceID{job.Service}}
			switch job.State {
			case CronFailed:
				p.Code, p.Text, p.origin.reason = codeCronFailed, "failed: "+job.Reason, "cron_failed"
			case CronHung, CronLate:
				p.Code, p.Text = codeCronOverdue, "is overdue: "+job.Reason
			case CronBlocked:
				p.Code, p.Text, p.Action = codeCronBlocked, job.Reason, action(viewJob, "inspect", job.Service)
			default:
				continue
			}
			p.Text = "cron job " + job.Service.Name() + " " + p.Text
			found = append(found, p)
		}
	}
	return found
}
