// Package holds decides whether a commit must wait for a deployment window or for another stack.
// It does not change the cluster state: the store parks such commits, and the leader releases them.
package holds

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Environment is what the held commits of one source are checked against.
type Environment struct {
	Rules *swarm.DeployRules
	Opens time.Time // see NextWindow
	Stack func(swarm.StackName) (swarm.StackRecord, bool)
	// Waking, if set, reports whether a deployed stack is still starting again after it was idle.
	Waking func(swarm.StackRecord) bool
}

// Check returns why a stack's newest commit must wait, or nil if it may be deployed. The text never
// quotes container output, so it can be published in a commit status.
func (e Environment) Check(name swarm.StackName) *swarm.Problem {
	problem := &swarm.Problem{Kind: swarm.ProblemHeld}
	for _, first := range Dependencies(e.Rules, name) {
		record, found := e.Stack(first)
		if !found { // it is outside the path of every source
			continue
		}
		state, blocked := pending(record)
		if state == "" && e.Waking != nil && e.Waking(record) {
			state = "is starting"
		}
		if state != "" && (problem.Text == "" || blocked && !problem.Hold.Blocked) {
			problem.Hold = swarm.Hold{After: first, Blocked: blocked}
			problem.Text = fmt.Sprintf("it deploys after %s, which %s", first, state)
		}
	}
	switch {
	case e.Opens.IsZero() && problem.Text == "":
		return nil
	case e.Opens.IsZero():
	case problem.Hold.Blocked:
		problem.Hold.Opens, problem.Text = e.Opens.UTC(), problem.Text+"; "+WindowText(e.Opens)
	default:
		problem.Hold, problem.Text = swarm.Hold{Opens: e.Opens.UTC()}, WindowText(e.Opens)
	}
	return problem
}

// WindowText describes a result of NextWindow.
func WindowText(opens time.Time) string {
	return "the next deployment window opens " + opens.Format("Mon 2006-01-02 15:04 MST")
}

// Dependencies returns the direct and indirect dependencies of a stack in deployment order.
func Dependencies(rules *swarm.DeployRules, name swarm.StackName) (order []swarm.StackName) {
	if rules == nil {
		return nil
	}
	seen := map[swarm.StackName]bool{name: true}
	var visit func(swarm.StackName)
	visit = func(name swarm.StackName) {
		for _, first := range rules.After[name] {
			if !seen[first] {
				seen[first] = true
				visit(first)
				order = append(order, first)
			}
		}
	}
	visit(name)
	return order
}

// pending says why a stack's newest commit is not deployed, or "" if it is. Blocked means that this
// is not expected to change without a commit or an operator.
func pending(r swarm.StackRecord) (state string, blocked bool) {
	phase := r.Rollout.Phase
	switch {
	case r.Problem == nil && r.Accepted.Content == r.Healthy.Content && phase == swarm.PhaseHealthy:
		return "", false
	case r.IsStopped():
		return "is stopped", true
	case r.Suspended != "":
		return "is suspended", true
	case r.Held() && r.Problem.Hold.Failed, r.Joint.StalledBy != "":
		return "waits for a stack that has failed", true
	case r.Problem != nil:
		return notAccepted(r.Problem.Kind)
	case r.Rollout.To.Content != r.Accepted.Content && !quarantined(r):
	case phase == swarm.PhaseFailed, phase == swarm.PhasePaused:
		return "failed to roll out", true
	case phase == swarm.PhaseRolledBack, quarantined(r):
		return "was rolled back", true
	case phase == swarm.PhaseRollingBack:
		return "is rolling back", false
	}
	return "is not deployed yet", false
}

func notAccepted(kind swarm.ProblemKind) (state string, blocked bool) {
	switch kind {
	case swarm.ProblemHeld, swarm.ProblemWaiting:
		return "is not deployed yet", false
	case swarm.ProblemBuilding:
		return "is being built", false
	case swarm.ProblemBuildFailed:
		return "failed to build", true
	case swarm.ProblemApproval:
		return "needs approval", true
	case swarm.ProblemQuarantine:
		return "was rolled back", true
	case swarm.ProblemApplied:
		return "was applied manually", true
	}
	return "was refused", true
}

func quarantined(r swarm.StackRecord) bool {
	for _, q := range r.Quarantine {
		if q.Content == r.Accepted.Content {
			return true
		}
	}
	return false
}
