package status

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

var codeCommitReading = define(Definition{
	Code: "commit-reading", Kind: "ROLL", Severity: Info,
	Meaning: "The leader is still fetching or reading a new commit, so the source's stacks may be out of date.",
	Remedy:  "Wait. If it lasts, check the git servers and registries that the commit needs.",
})

// isSlow reports whether the entry describes work in progress rather than a fault.
func (c FailingController) isSlow() bool { return c.Stuck && c.Error != "" }

// readingProblem reports that a new commit of a source is taking long to read, and at which stack the leader is.
func (s Snapshot) readingProblem(source swarm.SourceID) (_ Problem, at swarm.StackName, found bool) {
	for _, c := range s.Controllers {
		if id, stack, _ := strings.Cut(c.Item, "/"); c.isSlow() && id == string(source) {
			text := fmt.Sprintf("%s for %s", c.Error, s.age(c.Since))
			return Problem{Code: codeCommitReading, Subject: id, Since: c.Since, Text: text}, swarm.StackName(stack), true
		}
	}
	return Problem{}, "", false
}
