package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// detached reports whether a stack's source was removed. The source is zero if it was not found.
func detached(r swarm.StackRecord, source swarm.Source) bool {
	return r.Source != "" && source.ID == ""
}

// detachedProblem suggests no command: one way out needs a URL, and the other deletes data.
func detachedProblem(r swarm.StackRecord) Problem {
	return Problem{Code: codeSourceRemoved, Subject: string(r.Name), Text: "its source was removed, so no commit is deployed; " + attachRemedy(r)}
}

func attachRemedy(r swarm.StackRecord) string {
	return fmt.Sprintf("add its repository again with `gitswarm source add`, or remove the source's stacks with `gitswarm source rm %s --purge`", r.Source)
}

// WithoutSource explains why no commit can reach a stack, and what to do about it. Both are empty if the
// stack has a source or is a preview.
func (s Snapshot) WithoutSource(r swarm.StackRecord) (why, remedy string) {
	switch source, _ := s.source(r.Source); {
	case detached(r, source):
		return "its source was removed", attachRemedy(r)
	case r.Applied.Local() && len(s.Sources) == 0:
		return "it was deployed with `gitswarm up`, and the cluster has no source", "follow git with `gitswarm init --repo .`"
	}
	return "", ""
}

// NothingToRetry reports whether the stack's newest revision is deployed and has not failed.
func NothingToRetry(r swarm.StackRecord) bool {
	awaitsSource := r.Problem == nil || r.Problem.Kind == swarm.ProblemWaiting
	deployed := r.Rollout.Phase == swarm.PhaseHealthy && r.Rollout.To.Key() == r.Accepted.Key()
	return awaitsSource && deployed && heldMigrationProblems(r) == nil
}
