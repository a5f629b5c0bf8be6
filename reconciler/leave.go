package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// lentAgain is how long a stack waits whose networks others have yet to leave:
// their changes do not bring it here.
const lentAgain = time.Second

// leave takes a removed stack away, services that others depend on last. What
// has ended is forgotten with the last task: where a commit takes a thousand
// stacks away, each step of each counts.
func (s *step) leave() {
	for _, sv := range s.services {
		if s.needed(sv) {
			continue
		}
		for _, st := range sv.all() {
			for _, t := range st.tasks {
				s.push(t, swarm.DesiredRemove)
			}
		}
	}
	if slices.ContainsFunc(s.tasks, (*task).live) {
		return
	}

	for _, t := range s.tasks {
		s.drop(t)
	}
	if s.view.Lent {
		s.ask(s.now.Add(lentAgain))
		return
	}
	s.decision.Gone = true
	s.happened("rollout", nil, "the stack was removed")
}

// leaveInPart takes away the displaced services of a removed stack that has to wait, and holds the others.
// A service without tasks is never started again, because another stack may have its data by now.
func (s *step) leaveInPart() {
	var held []*service
	var going []*task
	for _, sv := range s.services {
		var tasks []*task
		for _, st := range sv.all() {
			tasks = append(tasks, st.tasks...)
		}
		if slices.Contains(s.view.Handovers.Displaced, sv.name) {
			going = append(going, tasks...)
		} else if len(tasks) > 0 {
			held = append(held, sv)
		}
	}
	s.holdServices(held)

	stopped := !slices.ContainsFunc(going, (*task).live)
	for _, t := range going {
		needs := func(other *task) bool { return other.live() && s.dependsOn(other.replica.service, t.replica.service) }
		if stopped {
			s.drop(t)
		} else if !slices.ContainsFunc(going, needs) {
			s.push(t, swarm.DesiredRemove)
		}
	}
}
