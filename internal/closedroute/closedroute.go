// Package closedroute turns the stored reason why a route is closed into a message for users.
//
// The reason, swarm.Route.Closed, is part of the stack's digest, so rewording it where it is made would
// redeploy stacks after an upgrade. It is therefore a data format, and is translated wherever it is shown.
// This package does not decide whether a route is closed.
package closedroute

import (
	"fmt"
	"regexp"
	"strings"
)

// Explain returns the message for a stored reason, or for several that are joined. Other text is unchanged.
func Explain(reason string) string {
	for _, phrase := range phrases {
		if start, _, _ := strings.Cut(phrase[0], "%s"); strings.Contains(reason, start) {
			reason = translate(reason, phrase[0], phrase[1])
		}
	}
	return reason
}

func translate(text, stored, shown string) string {
	const operand = `([^;]*?)` // a semicolon may start the next reason
	pattern := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(stored), "%s", operand))
	for i := range strings.Count(shown, "%s") {
		shown = strings.Replace(shown, "%s", fmt.Sprintf("${%d}", i+1), 1)
	}
	return pattern.ReplaceAllString(text, shown)
}
