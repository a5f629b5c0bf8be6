// Package stack implements the top-level commands that inspect and operate stacks, such as status,
// logs, plan and rollback. Each command is defined in the file named after it.
package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// StartCommands returns the commands that a new user needs first.
func StartCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{statusCommand(a)}
}

// InspectCommands returns the commands for everyday use.
func InspectCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		planCommand(a), psCommand(a), logsCommand(a), execCommand(a), runCommand(a), cpCommand(a), portForwardCommand(a),
		statsCommand(a), inspectCommand(a), historyCommand(a), eventsCommand(a),
	}
}

// OperateCommands returns the commands that change what a stack runs.
func OperateCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		approveCommand(a), applyCommand(a), expediteCommand(a), promoteCommand(a), rollbackCommand(a), retryCommand(a), redeployCommand(a),
		restartCommand(a), scaleCommand(a), stopCommand(a), startCommand(a), suspendCommand(a), resumeCommand(a), rebalanceCommand(a),
	}
}
