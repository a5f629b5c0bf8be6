package runs

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A start that is later than patience is left out: who reads a report of the night at noon
// is better served by the next one.
const (
	patience   = time.Hour
	startAgain = 30 * time.Second // after a start that found no node
)

// Start is a run whose time has come. It needs a node, which the caller looks for and then
// says Began or Waits.
type Start struct {
	Service   string
	At        time.Time // as the schedule says
	due, next swarm.Due
	ends      []swarm.Desire // earlier runs that it takes the place of
}

// Began adds to the decision that the run was created.
func (s Start) Began(d *swarm.Decision) {
	note(d, s.Service, s.next)
	ask(d, s.next.At)
	d.Desire = append(d.Desire, s.ends...)
}

// Waits adds to the decision why the run can't begin yet.
func (s Start) Waits(d *swarm.Decision, why string, now time.Time) {
	ask(d, now.Add(startAgain))
	if s.due.Why == why {
		return
	}
	s.due.Why = why
	note(d, s.Service, s.due)
}

// schedules looks at each service that starts by the clock.
func (s *step) schedules() {
	scheduled := make(map[string]bool)
	for _, service := range s.Services {
		if service.Schedule.Line != "" {
			scheduled[service.Name] = true
			s.schedule(service)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Record.Due)) {
		if !scheduled[name] {
			s.note(name, swarm.Due{})
		}
	}
}

func (s *step) schedule(service swarm.Service) {
	due, known := s.Record.Due[service.Name]
	if !known || due.Schedule.Line != service.Schedule.Line || due.Schedule.Zone != service.Schedule.Zone {
		due = s.next(service.Schedule, s.now)
		s.note(service.Name, due)
	}
	if moved, ok := s.realigned(due); ok {
		due = moved
		s.note(service.Name, due)
	}
	if s.now.Before(due.At) {
		s.ask(due.At)
		return
	}

	next := s.next(service.Schedule, due.At)
	if !next.At.After(s.now) { // several were missed: they are made up by one
		next = s.next(service.Schedule, s.now)
	}
	before, unheard := s.running(service.Name)
	switch overlap := service.Schedule.Overlap; {
	case s.now.Sub(due.At) > patience:
		s.leaveOut(service.Name, due, next, cmp.Or(due.Why, "no manager led the cluster then"))
	case len(before) == 0 || overlap == swarm.OverlapAllow:
		start := Start{Service: service.Name, At: due.At, due: due, next: next}
		if overlap != swarm.OverlapAllow {
			start.ends = s.replaced(unheard)
		}
		s.starts = append(s.starts, start)
	case overlap == swarm.OverlapReplace:
		s.decision.Desire = append(s.decision.Desire, s.replaced(before)...)
	default:
		s.leaveOut(service.Name, due, next, "the last one still runs")
	}
}

// realigned moves a coming start to the nearest time of its schedule, if it is at none any more
// because the wall clock was corrected. One that is overdue is made up as it is.
func (s *step) realigned(due swarm.Due) (_ swarm.Due, moved bool) {
	if due.Why != "" || s.now.Sub(due.At) >= time.Minute || strings.Contains(due.Schedule.Line, "@every") {
		return due, false
	}
	distance := s.next(due.Schedule, due.At.Add(-time.Second)).At.Sub(due.At)
	if distance == 0 {
		return due, false
	}
	after := due.At.Add(-distance)
	if after.Before(s.now) {
		after = s.now
	}
	return s.next(due.Schedule, after), true
}

func (s *step) next(schedule swarm.Schedule, after time.Time) swarm.Due {
	at, err := s.Next(schedule.Line, schedule.Zone, after)
	if err != nil { // another build took it: look again tomorrow
		return swarm.Due{Schedule: schedule, At: s.now.Add(24 * time.Hour), Why: err.Error()}
	}
	return swarm.Due{Schedule: schedule, At: at.UTC()}
}

// running lists the service's live runs, scheduled or manual. Those on nodes that
// nobody hears of hold up no start, and end when their node is back after one.
func (s *step) running(service string) (heard, unheard []swarm.Task) {
	for _, task := range s.Tasks {
		switch {
		case task.Service.Name() != service || !task.Status.State.Live() || s.Gone[task.Node]:
		case s.Down[task.Node]:
			unheard = append(unheard, task)
		default:
			heard = append(heard, task)
		}
	}
	return heard, unheard
}

// replaced stops runs for the sake of the next one.
func (s *step) replaced(tasks []swarm.Task) (ends []swarm.Desire) {
	for _, task := range tasks {
		if task.Desired < swarm.DesiredStop {
			ends = append(ends, swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: "replaced by its next start", At: s.now})
		}
	}
	return ends
}

func (s *step) leaveOut(service string, due, next swarm.Due, why string) {
	s.note(service, next)
	s.ask(next.At)
	s.decision.Events = append(s.decision.Events, swarm.Event{
		Kind: "task", Stack: s.Record.Name, Service: service,
		Text: string(s.Record.Name) + "/" + service + " did not start at " + due.At.Format("15:04 MST") + ": " + why,
	})
}

func (s *step) note(service string, due swarm.Due) { note(&s.decision, service, due) }

func note(d *swarm.Decision, service string, due swarm.Due) {
	if d.Due == nil {
		d.Due = make(map[string]swarm.Due)
	}
	d.Due[service] = due
}

// Conflict returns the run in progress that a manual run of service must not overlap with.
// Only cron jobs without `concurrency: allow` have such runs. A run whose client has
// disconnected is about to end and does not count.
func Conflict(view View, service swarm.Service) (swarm.Task, bool) {
	if service.Schedule.Line == "" || service.Schedule.Overlap == swarm.OverlapAllow {
		return swarm.Task{}, false
	}
	live, _ := (&step{View: view}).running(service.Name)
	for _, task := range live {
		if !task.Run.Attached || view.Attached[task.ID] {
			return task, true
		}
	}
	return swarm.Task{}, false
}
