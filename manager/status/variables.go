package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// onlyVariablesChanged reports whether the newest revision differs from the last healthy one by its
// stored variables, and not by a commit.
func onlyVariablesChanged(r swarm.StackRecord) bool {
	return r.Preview == nil && r.Head.Revision == r.Healthy.Revision && r.Head.Variables != r.Healthy.Variables
}

// variablesProblem describes a change of the stored variables that did not get deployed.
func variablesProblem(r swarm.StackRecord, code Code, outcome, why string) Problem {
	text := fmt.Sprintf("change (%s) %s: %s", r.Head.Subject, outcome, why)
	ranBefore := func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy && e.To.Content == r.Head.Content }
	if code == codeRolledBack && quarantined(r, r.Healthy) && slices.ContainsFunc(r.History, ranBefore) {
		text = fmt.Sprintf("rollback of change (%s) failed: %s", r.Healthy.Subject, why)
	}
	return Problem{Code: code, newestCommit: code == codeCommitRefused, Text: text, Action: action(viewVariables, "var revert", r.Name)}
}

// ranInstead reports whether an earlier commit was deployed with the current variables, because the
// newest one is blocked.
func ranInstead(r swarm.StackRecord, source swarm.Source) bool {
	return r.Problem != nil && !awaitsVariables(r, source) && r.Accepted.Content != "" &&
		r.Accepted.Revision != r.Head.Revision && r.Accepted.Variables == r.Head.Variables
}

// awaitsVariables reports whether the stack's source has yet to render it with new variables.
func awaitsVariables(r swarm.StackRecord, source swarm.Source) bool {
	return r.VariablesPending && source.ID != "" && r.Applied == nil
}

// UndeployedVariables explains why a change of a stack's variables is not deployed automatically, and
// which command deploys it. Both are empty if there is no such change.
func UndeployedVariables(r swarm.StackRecord, source swarm.Source) (why, command string) {
	switch {
	case !r.VariablesPending && (r.Applied == nil || r.Head.Variables == r.Accepted.Variables):
		return "", ""
	case r.Applied.Local():
		return "the new variables are not deployed until the next `gitswarm up` in " + r.Applied.Dir, "gitswarm up"
	case detached(r, source):
		return "the new variables are not deployed, because the stack's source was removed", "gitswarm status " + string(r.Name)
	case r.Applied != nil:
		return "the new variables are not deployed until the stack is applied again or follows git", r.EndHold()
	}
	return "", ""
}

func pendingVariablesText(r swarm.StackRecord, source swarm.Source) string {
	return fmt.Sprintf("%s: new variables are waiting: %s", r.Name, cmp.Or(source.Status.Problem, "loading the stack"))
}

// visibleEnv returns the environment of a sealed service with only the secret values hidden.
func visibleEnv(service swarm.Service) map[string]string {
	if service.Env == nil { // rendered by an earlier version
		return service.Task.Env
	}
	env := make(map[string]string, len(service.Env))
	for name, entry := range service.Env {
		if env[name] = entry.Value; entry.Secret != "" {
			env[name] = hidden
		}
	}
	return env
}

// addEnvFingerprints lets a diff show which secret variables have changed.
func (v values) addEnvFingerprints(service swarm.Service) {
	for name, entry := range service.Env {
		if entry.Secret != "" {
			v["env."+printable(name)] = value{hidden, string(entry.Secret)}
		}
	}
}
