// Package approval identifies, describes and compares plans. A plan is what one approval covers: some stacks, each
// with its content and its risks. The package neither finds risks nor stores plans.
package approval

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Member is one stack of a plan.
type Member struct {
	Stack   swarm.StackName
	Content swarm.Digest // identifies what is deployed or removed
	Risks   []swarm.Risk
}

const (
	prefix       = "p-"
	contentBytes = 4
	riskBytes    = 3
)

// ID returns the ID of a plan, which depends neither on order nor on the risks' texts. Its first digits
// cover only the contents, so that a plan that is not stored can be found before its risks are known.
func ID(members ...Member) string {
	var contents, risks []string
	for _, m := range members {
		contents = append(contents, fmt.Sprintf("%q %q", m.Stack, m.Content))
		for _, r := range m.Risks {
			risks = append(risks, fmt.Sprintf("%q %q %q %q", m.Stack, r.Code, r.Service, r.Data))
		}
	}
	return fmt.Sprintf("%s%x%x", prefix, hash(contents)[:contentBytes], hash(append(contents, risks...))[:riskBytes])
}

func hash(set []string) []byte {
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(set))), "\n")))
	return sum[:]
}

// HasContents reports whether an ID is that of a plan with these members, whatever their risks.
func HasContents(id string, members ...Member) bool {
	const length = len(prefix) + 2*contentBytes
	own := ID(members...)
	return len(id) == len(own) && id[:length] == own[:length]
}

// Added returns the risks that were not shown.
func Added(shown, risks []swarm.Risk) []swarm.Risk {
	return slices.DeleteFunc(slices.Clone(risks), func(r swarm.Risk) bool { return slices.ContainsFunc(shown, r.Same) })
}

// Covers reports whether a stack's pending approval has shown all of the risks. The problem may be nil.
func Covers(problem *swarm.Problem, risks []swarm.Risk) bool {
	switch {
	case problem == nil:
		return len(risks) == 0
	case len(problem.Risks) == 0:
		return len(Added(legacyRisks(problem, risks), risks)) == 0
	}
	return len(Added(problem.Risks, risks)) == 0
}

// Describe joins the texts of risks. Consecutive risks may share one.
func Describe(risks []swarm.Risk) string {
	var texts []string
	for _, r := range risks {
		texts = append(texts, r.Text)
	}
	return strings.Join(slices.Compact(texts), "; ")
}

// Differences describes how a plan differs from one that was shown, with a line for each stack that does.
func Differences(shown, current []Member) (lines []string) {
	gone := make(map[swarm.StackName]Member)
	for _, m := range shown {
		gone[m.Stack] = m
	}
	for _, m := range current {
		old, known := gone[m.Stack]
		delete(gone, m.Stack)
		switch added, dropped := Added(old.Risks, m.Risks), Added(m.Risks, old.Risks); {
		case !known:
			lines = append(lines, fmt.Sprintf("%s has joined the plan: %s", m.Stack, Describe(m.Risks)))
		case len(added) > 0:
			lines = append(lines, fmt.Sprintf("%s has a new risk: %s", m.Stack, Describe(added)))
		case old.Content != m.Content:
			lines = append(lines, fmt.Sprintf("%s has different content", m.Stack))
		case len(dropped) > 0:
			lines = append(lines, fmt.Sprintf("%s no longer has this risk: %s", m.Stack, Describe(dropped)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		lines = append(lines, fmt.Sprintf("%s no longer waits for approval", name))
	}
	return lines
}
