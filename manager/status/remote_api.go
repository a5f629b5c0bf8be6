package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// apiProblem reports a manager that cannot open the port of the remote API.
func (s nodeProblems) apiProblem(node swarm.Node) []Problem {
	api := node.Description.API
	if api.Error == "" || node.State == swarm.NodeDown {
		return nil
	}
	setting := "`gitswarm cluster set --api-listen`"
	if api.Local {
		setting = "api_listen in its configuration"
	}
	text := fmt.Sprintf("cannot serve the remote API on %s: %s. Free the port, or choose another address with %s", api.Listen, api.Error, setting)
	return []Problem{{Code: codeAPIPortInUse, Subject: s.Hostname(node.ID), Text: text, Action: commandOnly("gitswarm cluster inspect")}}
}
