package runs

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A run that is more than startingDeadline late is skipped. For example, it is better to wait for
// the next night than to run a nightly job at noon.
const (
	startingDeadline = time.Hour
	retryInterval    = 30 * time.Second // after a run could not be placed on a node
)

// ByBackup is the Run.By of the one-off task in which a cron job's volume is dumped.
const ByBackup = "volume backup"

// Start is a scheduled run that is due. The caller tries to place it on a node and then calls Began
// or Waits.
type Start struct {
	Service   string
	At        time.Time // scheduled time
	due, next swarm.Due
	toStop    []swarm.Desire // earlier runs that this one replaces
}

// Began records in d that the run was created.
func (s Start) Began(d *swarm.Decision) {
	setDue(d, s.Service, s.next)
	requeueAt(d, s.next.At)
	d.Desire = append(d.Desire, s.toStop...)
}

// Waits records in d why the run cannot start yet and schedules a retry.
func (s Start) Waits(d *swarm.Decision, reason string, now time.Time) {
	requeueAt(d, now.Add(retryInterval))
	if s.due.Why == reason {
		return
	}
	s.due.Why = reason
	setDue(d, s.Service, s.due)
}

// schedules evaluates each cron job and drops the state of schedules that were removed.
func (s *step) schedules() {
	scheduled := make(map[string]bool)
	for _, service := range s.Services {
		if service.Schedule.Line != "" && !s.Record.IsStopped() {
			scheduled[service.Name] = true
			s.schedule(service)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Record.Due)) {
		if !scheduled[name] {
			s.setDue(name, swarm.Due{})
		}
	}
}

func (s *step) schedule(service swarm.Service) {
	due, known := s.Record.Due[service.Name]
	if !known || due.Schedule.Line != service.Schedule.Line || due.Schedule.Zone != service.Schedule.Zone {
		due = s.next(service.Schedule, s.now)
		s.setDue(service.Name, due)
	}
	if moved, ok := s.realigned(due); ok {
		due = moved
		s.setDue(service.Name, due)
	}
	if s.now.Before(due.At) {
		s.requeueAt(due.At)
		return
	}

	next := s.next(service.Schedule, due.At)
	if !next.At.After(s.now) { // several missed runs collapse into one
		next = s.next(service.Schedule, s.now)
	}
	active, unreachable := s.running(service.Name)
	switch overlap := service.Schedule.Overlap; {
	case s.now.Sub(due.At) > startingDeadline:
		s.skip(service.Name, due, next, cmp.Or(due.Why, "the cluster had no leader at that time"))
	case s.awaitsRestore(service.Name):
		Start{Service: service.Name, due: due}.Waits(&s.decision, "its data is being restored", s.now)
	case len(active) == 0 && len(unreachable) > 0 && forbidsOverlap(service):
		reason := "the previous run may still be in progress on an unreachable node; if that node is lost, remove it with `gitswarm node rm --force`"
		Start{Service: service.Name, due: due}.Waits(&s.decision, reason, s.now)
	case len(active) == 0 || overlap == swarm.OverlapAllow:
		start := Start{Service: service.Name, At: due.At, due: due, next: next}
		if overlap == swarm.OverlapReplace {
			start.toStop = s.stopReplaced(unreachable)
		}
		s.starts = append(s.starts, start)
	case slices.ContainsFunc(active, func(t swarm.Task) bool { return t.Run.By == ByBackup }):
		Start{Service: service.Name, due: due}.Waits(&s.decision, "its volume is being backed up", s.now)
	case overlap == swarm.OverlapReplace:
		s.decision.Desire = append(s.decision.Desire, s.stopReplaced(active)...)
	default:
		s.skip(service.Name, due, next, "the previous run is still in progress")
	}
}

func forbidsOverlap(service swarm.Service) bool {
	return service.Schedule.Overlap != swarm.OverlapAllow && service.Schedule.Overlap != swarm.OverlapReplace
}

// awaitsRestore reports whether a cron job depends on data that is being replaced, or that has yet to be migrated.
func (s *step) awaitsRestore(service string) bool {
	id := swarm.NewServiceID(s.Record.Name, service)
	return slices.ContainsFunc(s.Restores, func(r swarm.Restore) bool {
		return r.Phase >= swarm.RestoreHolding && r.Phase <= swarm.RestoreResuming && slices.Contains(r.Staging.Clients.List(), id)
	})
}

// realigned corrects an upcoming start time that a wall clock adjustment has shifted off its
// schedule. It uses the nearest scheduled time. An overdue start is left unchanged.
func (s *step) realigned(due swarm.Due) (_ swarm.Due, moved bool) {
	if due.Why != "" || s.now.Sub(due.At) >= time.Minute || strings.Contains(due.Schedule.Line, "@every") {
		return due, false
	}
	offset := s.next(due.Schedule, due.At.Add(-time.Second)).At.Sub(due.At)
	if offset == 0 {
		return due, false
	}
	after := due.At.Add(-offset)
	if after.Before(s.now) {
		after = s.now
	}
	return s.next(due.Schedule, after), true
}

func (s *step) next(schedule swarm.Schedule, after time.Time) swarm.Due {
	at, err := s.Next(schedule.Line, schedule.Zone, after)
	if err != nil { // accepted by a different build; retry tomorrow
		return swarm.Due{Schedule: schedule, At: s.now.Add(24 * time.Hour), Why: err.Error()}
	}
	return swarm.Due{Schedule: schedule, At: at.UTC()}
}

// running returns the service's live runs, both scheduled and manual, split by whether their node
// is reachable. A run on an unreachable node blocks a new run only with `concurrency: forbid`. If the
// new run replaces it, it stops when its node returns.
func (s *step) running(service string) (reachable, unreachable []swarm.Task) {
	for _, task := range s.Tasks {
		switch {
		case task.Service.Name() != service || task.ForRestore() || !task.Status.State.Live() || s.Gone[task.Node]:
		case s.Down[task.Node]:
			unreachable = append(unreachable, task)
		default:
			reachable = append(reachable, task)
		}
	}
	return reachable, unreachable
}

// stopReplaced returns the changes that stop tasks in favor of the next run.
func (s *step) stopReplaced(tasks []swarm.Task) (toStop []swarm.Desire) {
	for _, task := range tasks {
		if task.Desired < swarm.DesiredStop {
			toStop = append(toStop, swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: "replaced by the next run", At: s.now})
		}
	}
	return toStop
}

func (s *step) skip(service string, due, next swarm.Due, reason string) {
	s.setDue(service, next)
	s.requeueAt(next.At)
	s.decision.Events = append(s.decision.Events, swarm.Event{
		Kind: "task", Stack: s.Record.Name, Service: service,
		Text: string(s.Record.Name) + "/" + service + " did not start at " + due.At.Format("15:04 MST") + ": " + reason,
	})
}

func (s *step) setDue(service string, due swarm.Due) { setDue(&s.decision, service, due) }

func setDue(d *swarm.Decision, service string, due swarm.Due) {
	if d.Due == nil {
		d.Due = make(map[string]swarm.Due)
	}
	d.Due[service] = due
}

// Conflict returns the active run, if any, that prevents a manual run of the service. Only cron
// jobs without `concurrency: allow` can conflict. A run whose client has disconnected is about to
// stop and does not count.
func Conflict(view View, service swarm.Service) (swarm.Task, bool) {
	if service.Schedule.Line == "" || service.Schedule.Overlap == swarm.OverlapAllow {
		return swarm.Task{}, false
	}
	live, unreachable := (&step{View: view}).running(service.Name)
	if len(unreachable) > 0 && forbidsOverlap(service) {
		return unreachable[0], true
	}
	for _, task := range live {
		if !task.Run.Attached || view.Attached[task.ID] {
			return task, true
		}
	}
	return swarm.Task{}, false
}
