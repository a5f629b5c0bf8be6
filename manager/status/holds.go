package status

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Hold is what a held commit waits for.
type Hold struct {
	Opens   *time.Time `json:"opens,omitempty" doc:"when the next deployment window opens"`
	After   string     `json:"after,omitempty" doc:"the stack that must be deployed first"`
	Blocked bool       `json:"blocked,omitempty" doc:"that stack needs a commit or an operator"`
}

func holdOf(problem *swarm.Problem) *Hold {
	if problem.Kind != swarm.ProblemHeld {
		return nil
	}
	return &Hold{Opens: optionalTime(problem.Hold.Opens), After: string(problem.Hold.After), Blocked: problem.Hold.Blocked}
}

// holdProblem does not suggest `gitswarm stack expedite`: the suggested command must be safe to run.
func holdProblem(r swarm.StackRecord) Problem {
	what := shortCommit(r.Head.Revision)
	if r.Head.Content == "" {
		what += ", which removes the stack,"
	}
	problem := Problem{Code: codeCommitHeld, Since: r.Problem.Since, newestCommit: true, Text: what + " is held: " + r.Problem.Text, Action: Action{Kind: viewPlan, Target: string(r.Name), command: planCommand}}
	if r.Problem.Hold.Opens.IsZero() {
		problem.Code = codeCommitWaiting
	}
	if hold := r.Problem.Hold; hold.After != "" {
		problem.Code, problem.Action = codeCommitWaiting, action(viewStack, "status", hold.After)
	}
	if r.Problem.Hold.Blocked {
		problem.Code = codeCommitBlocked
	}
	// A hold is not checked while its stack is stopped, so the recorded obstacle may be gone.
	if r.IsStopped() && r.Head.Content != "" && r.Problem.Hold.Opens.IsZero() && r.Problem.Hold.After == "" {
		problem.Text, problem.Action = what+" is held until the stack starts", startStack(r.Name)
	}
	return problem
}

// holdOutcome ends a wait unless the commit is only waiting for another stack to finish.
func holdOutcome(r swarm.StackRecord) (Outcome, bool) {
	text := fmt.Sprintf("%s: %s is held: %s", r.Name, r.Head.Revision.Short(), r.Problem.Text)
	if hold := r.Problem.Hold; expedited(r) && !hold.Failed || hold.Opens.IsZero() && !hold.Blocked {
		return Outcome{Text: text}, false
	}
	return Outcome{CodeHeld, string(swarm.ProblemHeld), text}, true
}

func expedited(r swarm.StackRecord) bool { return r.Gate != nil && r.Gate.Expedited }

// withWindow adds the start of the next deployment window to a source that is outside of one.
func (s Snapshot) withWindow(view Source, source swarm.Source) Source {
	if s.NextWindow != nil {
		view.NextWindow = optionalTime(s.NextWindow(source.Status.Rules))
	}
	return view
}
