// Package stack implements the top-level commands that inspect and operate stacks, such as status,
// logs, plan and rollback. Each command is defined in the file named after it.
package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// Commands returns the top-level commands that show or change what stacks run.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		statusCommand(a), planCommand(a), psCommand(a), logsCommand(a), execCommand(a), runCommand(a), cpCommand(a),
		portForwardCommand(a), statsCommand(a), inspectCommand(a), eventsCommand(a),
		approveCommand(a), promoteCommand(a), rollbackCommand(a), restartCommand(a), scaleCommand(a), stopCommand(a), startCommand(a),
		retryCommand(a), stackCommand(a), canaryCommand(a),
	}
}

func stackCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "stack", Short: "List stacks, and control their deployments from git",
		Long: "List stacks, and control their deployments from git. To add, change or remove a stack, push a commit.\n\n" +
			"As in Docker Compose, start, stop, restart, scale, events, stats and cp are top-level commands.",
		Example: "  gitswarm stack ls\n  gitswarm stack history shop\n  gitswarm stack resume shop --wait",
	}
	cmd.AddCommand(listCommand(a), historyCommand(a), suspendCommand(a), resumeCommand(a),
		expediteCommand(a), applyCommand(a), rebalanceCommand(a))
	return cmd
}

// listCommand is `status --all`.
func listCommand(a *cli.App) *cobra.Command {
	cmd := statusCommand(a)
	cmd.Use, cmd.Short, cmd.Long, cmd.Example = "ls [STACK]", "List all stacks with their status", "", "  gitswarm stack ls"
	_ = cmd.Flags().Set("all", "true") // a valid value
	for _, name := range []string{"all", "revision", "timeout", "wait"} {
		cmd.Flag(name).Hidden = true
	}
	return cmd
}
