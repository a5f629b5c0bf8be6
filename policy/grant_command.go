package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A need is a violation of a built-in rule. Its finding has no remedy yet.
type need struct {
	swarm.Finding
	grant       swarm.Grant // lifts it
	alternative string      // follows the remedy
}

// withRemedies returns the findings in order. The first has one command that adds all grants, because
// `status` shows only that finding.
func withRemedies(needs []need) []swarm.Finding {
	slices.SortStableFunc(needs, func(a, b need) int { return compareFindings(a.Finding, b.Finding) })
	var arguments []string
	seen, dashes := map[swarm.Grant]bool{}, ""
	for _, n := range needs {
		if seen[n.grant] {
			continue
		}
		seen[n.grant] = true
		text := n.grant.Arguments()
		if strings.HasPrefix(n.grant.Value, "-") { // a second -- would be an argument
			text, dashes = strings.Replace(text, " -- ", " ", 1), "-- "
		}
		arguments = append(arguments, text)
	}
	findings := make([]swarm.Finding, len(needs))
	for i, n := range needs {
		remedy := swarm.GrantRemedy + " with the command in the first refusal"
		switch {
		case len(arguments) == 1:
			remedy = Remedy(n.grant)
		case i == 0:
			command := strings.Join([]string{"gitswarm policy grant", dashes + strings.Join(arguments, " + ")}, " ")
			remedy = fmt.Sprintf("%s with `%s`, which adds all %d grants that the stack needs", swarm.GrantRemedy, command, len(arguments))
		}
		findings[i] = n.Finding
		findings[i].Text += remedy + n.alternative
	}
	return findings
}
