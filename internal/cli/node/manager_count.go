package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// warnOfTwoManagers warns if two managers remain once the named nodes are demoted or removed. A quorum
// then needs both, so the cluster is more likely to lose it than with a single manager.
func warnOfTwoManagers(ctx context.Context, a *cli.App, leaving []string) {
	var nodes []status.Node
	if a.Get(ctx, "/v1/nodes", nil, &nodes) != nil { // the command's own request reports the error
		return
	}
	if warning := twoManagersWarning(nodes, leaving); warning != "" {
		fmt.Fprintln(a.Stderr, a.Paint.Yellow("warning:"), warning)
	}
}

func twoManagersWarning(nodes []status.Node, leaving []string) string {
	var remaining []string
	losesManager, remedy := false, "add a third manager with `gitswarm node add --role manager HOST`"
	for _, node := range nodes {
		leaves := slices.ContainsFunc(leaving, func(name string) bool { return name == node.Hostname || strings.HasPrefix(node.ID, name) })
		switch {
		case node.Role == swarm.RoleManager && leaves:
			losesManager = true
		case node.Role == swarm.RoleManager:
			remaining = append(remaining, node.Hostname)
		case !leaves && node.State == string(swarm.NodeReady):
			remedy = "promote a third with `gitswarm node promote " + node.Hostname + "`"
		}
	}
	if !losesManager || len(remaining) != 2 {
		return ""
	}
	return fmt.Sprintf("this leaves two managers, %s and %s. A quorum needs both, so the cluster cannot deploy or reschedule while either is down; %s",
		remaining[0], remaining[1], remedy)
}
