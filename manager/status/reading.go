package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

var codeCommitReading = define(Definition{
	Code: "commit-reading", Kind: "ROLL", Severity: Info,
	Meaning: "The leader is still reading a new commit, so the source's stacks may be out of date.",
	Remedy:  "Wait. If it lasts, check the registries and the submodules' servers that the commit needs.",
})

// isSlow reports whether the entry describes work in progress rather than a fault.
func (c FailingController) isSlow() bool { return c.Stuck && c.Error != "" }

// readingProblem reports that a new commit of a source is taking long to read.
func (s Snapshot) readingProblem(source swarm.SourceID) (Problem, bool) {
	i := slices.IndexFunc(s.Controllers, func(c FailingController) bool { return c.isSlow() && c.Item == string(source) })
	if i < 0 {
		return Problem{}, false
	}
	c := s.Controllers[i]
	return Problem{Code: codeCommitReading, Subject: c.Item, Since: c.Since, Text: fmt.Sprintf("%s for %s", c.Error, s.age(c.Since))}, true
}
