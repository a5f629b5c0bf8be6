package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCronJobStateFollowsRuns(t *testing.T) {
	noon := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	at := func(minutes int) time.Time { return noon.Add(time.Duration(minutes) * time.Minute) }
	run := func(began, ended int, state swarm.TaskState) swarm.Task {
		return swarm.Task{Service: "shop/tidy", Created: at(began), Run: &swarm.Run{Due: at(began)}, Status: swarm.TaskStatus{State: state, Since: at(ended)}}
	}
	manual := func(task swarm.Task) swarm.Task { task.Run = &swarm.Run{By: "ana"}; return task }
	rerun := func(task swarm.Task) swarm.Task { task.Run = &swarm.Run{By: "ana", Rerun: true}; return task }
	for name, test := range map[string]struct {
		runs    []swarm.Task
		reason  string
		want    CronState
		recheck time.Time
	}{
		"never ran":               {want: CronUnknown},
		"succeeded":               {runs: []swarm.Task{run(-60, -59, swarm.TaskFailed), run(0, 1, swarm.TaskComplete)}, want: CronOK},
		"failed":                  {runs: []swarm.Task{run(0, 1, swarm.TaskFailed), run(-60, -59, swarm.TaskComplete)}, want: CronFailed},
		"failed to start":         {runs: []swarm.Task{run(0, 0, swarm.TaskRejected)}, want: CronFailed},
		"a manual run failed":     {runs: []swarm.Task{run(0, 1, swarm.TaskComplete), manual(run(5, 6, swarm.TaskFailed))}, want: CronOK},
		"a rerun succeeded":       {runs: []swarm.Task{run(0, 1, swarm.TaskFailed), rerun(run(5, 6, swarm.TaskComplete))}, want: CronOK},
		"a rerun failed":          {runs: []swarm.Task{run(0, 1, swarm.TaskFailed), rerun(run(5, 6, swarm.TaskFailed))}, want: CronFailed},
		"failed after a rerun":    {runs: []swarm.Task{run(0, 1, swarm.TaskFailed), rerun(run(-5, -4, swarm.TaskComplete))}, want: CronFailed},
		"another command ran":     {runs: []swarm.Task{run(0, 1, swarm.TaskFailed), manual(run(5, 6, swarm.TaskComplete))}, want: CronFailed},
		"running within interval": {runs: []swarm.Task{run(0, 0, swarm.TaskHealthy)}, want: CronUnknown, recheck: at(60)},
		"hangs":                   {runs: []swarm.Task{run(-60, -60, swarm.TaskHealthy)}, want: CronHung},
		"blocked by manual run":   {runs: []swarm.Task{manual(run(-5, -5, swarm.TaskHealthy))}, want: CronHung},
		"finished late":           {runs: []swarm.Task{run(-60, 10, swarm.TaskComplete)}, want: CronLate},
		"replaced":                {runs: []swarm.Task{run(-60, 0, swarm.TaskStopped), run(0, 0, swarm.TaskHealthy)}, want: CronLate, recheck: at(60)},
		"unschedulable":           {reason: "no node has room", want: CronBlocked},
		"run skipped":             {runs: []swarm.Task{run(-120, -119, swarm.TaskComplete)}, want: CronUnknown},
	} {
		due := swarm.Due{Schedule: swarm.Schedule{Line: "@hourly", Overlap: swarm.OverlapForbid}, At: at(60), Why: test.reason}
		record := swarm.StackRecord{Name: "shop", Due: map[string]swarm.Due{"tidy": due}}
		snap := Snapshot{Now: at(30), NextRun: cron.Next, Stacks: []swarm.StackRecord{record}, Tasks: map[swarm.StackName][]swarm.Task{"shop": test.runs}}
		if got := snap.CronJobs(record)[0]; got.State != test.want || !got.Recheck.Equal(test.recheck) {
			t.Errorf("%s: got %+v, want state %d and recheck at %s", name, got, test.want, test.recheck)
		}
		if problems := snap.cronProblems(); (len(problems) == 1) != (test.want > CronOK) {
			t.Errorf("%s: cronProblems() = %+v", name, problems)
		}
	}
}
