package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// kindOrder is how bad the kinds of problems are, the worst first.
var kindOrder = []string{"NODE", "GIT", "FAIL", "DENY", "DOWN", "ASK", "WARN", "WAIT", "HOLD", "ROLL"}

// problems lists what a person should know first, worst first, then by subject.
// Each line of the sum is one kind of thing: a new problem is added to one of
// these functions, or as a function of its own here.
func (s Snapshot) problems(stacks []Stack) []Problem {
	found := slices.Concat(
		nodeProblems{s}.all(),
		s.pathProblems(),
		s.overlapProblems(),
		s.floatingIPProblems(),
		s.sourceProblems(),
		s.stackProblems(stacks),
		s.redundancyProblems(),
		s.closedRouteProblems(),
		s.maintenanceProblems(),
		s.rereadProblems(),
		s.skippedFileProblems(),
		s.forgeProblems(),
		s.movedTagProblems(),
		s.imageUpdateProblems(),
		s.volumeProblems(),
		s.lostVolumeProblems(),
		s.dataProblems(),
		s.recoveryProblems(),
		cronProblems(stacks),
		s.hungCronProblems(),
	)
	slices.SortStableFunc(found, func(a, b Problem) int {
		return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind)
	})
	return found
}

func (s Snapshot) sourceProblems() []Problem {
	var found []Problem
	for _, source := range s.Sources {
		if problem, ok := sourceProblem(source, s.Now); ok {
			found = append(found, problem)
		}
	}
	return found
}

func sourceProblem(source swarm.Source, now time.Time) (Problem, bool) {
	problem := Problem{Subject: string(source.ID), Command: "gitswarm source inspect " + string(source.ID)}
	switch {
	case source.Suspended != "":
		problem.Kind, problem.Text = "HOLD", "source suspended: "+source.Suspended
	case source.Status.Problem != "":
		problem.Kind = "GIT"
		problem.Text = source.Status.Problem
		if !source.Status.Since.IsZero() {
			problem.Text = fmt.Sprintf("failing for %s: %s", Ago(now.Sub(source.Status.Since)), source.Status.Problem)
		}
	default:
		return Problem{}, false
	}
	return problem, true
}
