package root

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// execute runs the command line and rejects unknown subcommands. Cobra does so only at the top
// level: for `gitswarm volume bogus` and `gitswarm help bogus` it prints help and reports success.
func execute(ctx context.Context, root *cobra.Command, args []string) error {
	args, err := translateDockerVerb(root, args)
	if err != nil {
		return err
	}
	root.SetArgs(translateBackupFile(root, args))
	addUsageToArgErrors(root)
	var unknown error
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if unknown = checkSubcommand(cmd, cmd.Flags().Args()); unknown == nil {
			help(cmd, args)
		}
	})
	if err := root.ExecuteContext(ctx); err != nil {
		if _, _, notFound := root.Find(args); notFound != nil {
			if _ = root.ParseFlags(args); root.Flags().NArg() > 0 { // it stops at the flags of the intended command
				return unknownCommand(root, root.Flags().Arg(0))
			}
		}
		return err
	}
	return unknown
}

// addUsageToArgErrors makes the argument errors of all commands below parent show the expected
// arguments. Cobra's own errors only count them.
func addUsageToArgErrors(parent *cobra.Command) {
	for _, child := range parent.Commands() {
		addUsageToArgErrors(child)
		if validate := child.Args; validate != nil {
			child.Args = func(cmd *cobra.Command, args []string) error {
				if err := validate(cmd, args); err != nil {
					return fmt.Errorf("%w (usage: %s %s)", err, parent.CommandPath(), cmd.Use)
				}
				return nil
			}
		}
	}
}

// checkSubcommand returns an error if cmd only groups other commands and has arguments left over.
func checkSubcommand(cmd *cobra.Command, args []string) error {
	if cmd.Runnable() || !cmd.HasParent() || len(args) == 0 {
		return nil
	}
	return unknownCommand(cmd, args[0])
}

// subcommands lists the names of a command's subcommands, for a message.
func subcommands(cmd *cobra.Command) string {
	var names []string
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			names = append(names, child.Name())
		}
	}
	return strings.Join(names, ", ")
}
