// Package env implements `gitswarm var`, which manages the variables that the cluster stores for
// stacks. No command prints a value.
package env

import (
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm var` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "var", Short: "Manage a stack's variables without committing a .env file",
		Long: "Store a stack's variables encrypted in the cluster. They act like lines of the stack's .env file. A change\n" +
			"is rolled out like a commit, and rolled back if it fails. Values cannot be read back.",
		Example: "  gitswarm var import shop .env\n  gitswarm var set shop LOG_LEVEL=debug --wait\n  gitswarm var ls shop",
	}
	cmd.AddCommand(importCommand(a), setCommand(a), listCommand(a), removeCommand(a), exposeCommand(a), revertCommand(a))
	return cmd
}

// changeCommand completes a command whose first argument is a stack. Fill gets the other arguments.
func changeCommand(a *cli.App, cmd *cobra.Command, request *control.VariablesRequest, fill func(args []string) error) *cobra.Command {
	var wait cli.WaitFlags
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkStack(args[0]); err != nil {
			return err
		}
		if err := fill(args[1:]); err != nil {
			return err
		}
		var done control.Done
		if err := a.Post(cmd.Context(), "/v1/stacks/"+url.PathEscape(args[0])+"/variables", request, &done); err != nil {
			return err
		}
		if err := a.ShowDone(done); err != nil || !wait.Wait || len(done.Stacks) == 0 {
			return err
		}
		return cli.AwaitGoal(cmd.Context(), a, status.Goal{Stack: swarm.StackName(args[0]), Change: done.Change, Variables: true}, wait.Timeout)
	}
	if !request.Revert {
		cmd.Flags().BoolVar(&request.Preview, "preview", false, "change the separate variables of the stack's previews")
	}
	wait.Add(cmd)
	return a.ListFlags(cli.WarnIfUnknown(cmd))
}

func importCommand(a *cli.App) *cobra.Command {
	var request control.VariablesRequest
	cmd := &cobra.Command{
		Use: "import STACK FILE", Short: "Store the variables of a .env file", Args: cobra.ExactArgs(2),
		Long: "Store the variables of a file in Compose's .env syntax. If FILE is -, the command reads standard input.\n" +
			"The stack does not have to exist yet.",
		Example: "  gitswarm var import shop .env\n  gitswarm var import shop .env.preview --preview",
	}
	cmd.Flags().BoolVar(&request.Replace, "replace", false, "remove the stored variables that are not in the file")
	return changeCommand(a, cmd, &request, func(args []string) (err error) {
		request.Set, err = ReadFile(a, args[0])
		return err
	})
}

func setCommand(a *cli.App) *cobra.Command {
	var request control.VariablesRequest
	return changeCommand(a, &cobra.Command{
		Use: "set STACK NAME[=VALUE]…", Short: "Set variables", Args: cobra.MinimumNArgs(2),
		Long: "Set variables in one change. For a NAME without a value, the command prompts for the value or reads it from\n" +
			"standard input, which keeps it out of your shell's history. One final newline is removed.",
		Example: "  gitswarm var set shop LOG_LEVEL=debug WORKERS=4 --wait\n  openssl rand -hex 32 | gitswarm var set shop SESSION_KEY",
	}, &request, func(args []string) (err error) {
		request.Set, err = readAssignments(a, args)
		return err
	})
}

func removeCommand(a *cli.App) *cobra.Command {
	var request control.VariablesRequest
	return changeCommand(a, &cobra.Command{
		Use: "rm STACK NAME…", Aliases: []string{"unset"}, Short: "Remove variables", Args: cobra.MinimumNArgs(2),
		Long:    "Remove stored variables. If the stack still requires one, the change is refused and the stack keeps running.",
		Example: "  gitswarm var rm shop LOG_LEVEL",
	}, &request, func(names []string) error {
		request.Remove = names
		return nil
	})
}

func exposeCommand(a *cli.App) *cobra.Command {
	var request control.VariablesRequest
	return changeCommand(a, &cobra.Command{
		Use: "expose STACK NAME…", Short: "Mark variables as not secret", Args: cobra.MinimumNArgs(2),
		Long: "Allow variables in keys that every viewer can see, such as image, ports and build.args. You need this only\n" +
			"if a message asks for it. The mark stays until the variable is removed.",
		Example: "  gitswarm var expose shop DOMAIN",
	}, &request, func(names []string) error {
		request.Expose = names
		return nil
	})
}

func revertCommand(a *cli.App) *cobra.Command {
	return changeCommand(a, &cobra.Command{
		Use: "revert STACK", Short: "Discard changes that failed or were refused", Args: cobra.ExactArgs(1),
		Long: "Restore the variables of the stack's last healthy revision. To undo a change that was deployed successfully,\n" +
			"use `gitswarm rollback`.",
		Example: "  gitswarm var revert shop",
	}, &control.VariablesRequest{Revert: true}, func([]string) error { return nil })
}

func listCommand(a *cli.App) *cobra.Command {
	var preview bool
	cmd := &cobra.Command{
		Use: "ls [STACK]", Short: "List stored variables (values are not shown)", Args: cobra.MaximumNArgs(1),
		Example: "  gitswarm var ls\n  gitswarm var ls shop --preview",
		RunE: func(cmd *cobra.Command, args []string) error {
			list := []control.Variable{}
			if err := a.Get(cmd.Context(), "/v1/variables", url.Values{"stack": args}, &list); err != nil {
				return err
			}
			list = slices.DeleteFunc(list, func(v control.Variable) bool { return preview && !v.Preview })
			return a.Show(list, func(bool) { writeList(a, list) })
		},
	}
	cmd.Flags().BoolVar(&preview, "preview", false, "list only the variables of previews")
	return a.ListFlags(cli.WarnIfUnknown(cmd))
}

func writeList(a *cli.App, list []control.Variable) {
	table := a.Table("STACK", "NAME", "VISIBILITY", "STATE", "CHANGED", "BY")
	for _, v := range list {
		visibility, state := "hidden", "not deployed"
		if v.Exposed {
			visibility = "exposed"
		}
		switch {
		case v.Preview:
			state = "for previews"
		case v.Unused:
			state = "unused"
		case v.Outdated:
			state = "not deployed (an older value runs)"
		case v.Deployed:
			state = "deployed"
		}
		table.Add(v.Stack, v.Name, visibility, state, cli.Ago(time.Now(), v.Changed), cli.OrDash(v.By))
	}
	table.Write(a.Stdout)
}
