package status

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// copyShown is how long a copy of a node is shown after it was noted last, which
// happens once a minute while it asks.
const copyShown = 2 * time.Minute

// copyProblem names another machine that says it is the node.
func (s nodeProblems) copyProblem(node swarm.Node) []Problem {
	c := node.Copy
	if s.Now.Sub(c.Seen) > copyShown {
		return nil
	}
	name := s.Hostname(node.ID)
	text := fmt.Sprintf("a clone of this node on %s (%s) was rejected. On the clone, run `gitswarm leave --force` and join again", c.Hostname, c.Address)
	return []Problem{{Code: codeNodeCloned, Subject: name, Text: text, Action: inspectNode(name)}}
}
