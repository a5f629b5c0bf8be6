// Package env implements `gitswarm var`, which manages the variables that the cluster stores for
// stacks. Only `var get` prints a secret value.
package env

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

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
			"is rolled out like a commit, and rolled back if it fails. Only an admin can read a secret value.",
		Example: "  gitswarm var import shop .env\n  gitswarm var set shop LOG_LEVEL=debug --wait\n  gitswarm var ls shop",
	}
	cmd.AddCommand(importCommand(a), setCommand(a), listCommand(a), getCommand(a), removeCommand(a), exposeCommand(a), revertCommand(a))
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
	var generate bool
	cmd := &cobra.Command{
		Use: "set STACK NAME[=VALUE]…", Short: "Set variables", Args: cobra.MinimumNArgs(2),
		Long: "Set variables in one change. For a NAME without a value, the command prompts for the value or reads it from\n" +
			"standard input, which keeps it out of your shell's history. One final newline is removed.",
		Example: "  gitswarm var set shop LOG_LEVEL=debug WORKERS=4 --wait\n  openssl rand -hex 32 | gitswarm var set shop SESSION_KEY",
	}
	cmd.Flags().BoolVar(&generate, "generate", false, "let variables under x-gitswarm.generate get a new value although the stack has data")
	return changeCommand(a, cmd, &request, func(args []string) (err error) {
		switch {
		case !generate:
			request.Set, err = readAssignments(a, args)
		case slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "=") }):
			err = errors.New("--generate takes names without values; set the other variables in a separate command")
		default:
			request.Generate = args
		}
		return err
	})
}

func getCommand(a *cli.App) *cobra.Command {
	var preview bool
	cmd := &cobra.Command{
		Use: "get STACK NAME", Short: "Print the value of a stored or generated variable", Args: cobra.ExactArgs(2),
		Long: "Print a variable's value. This needs the admin role, and each read is recorded in the audit log. For the value\n" +
			"that one preview has generated, name the preview's stack.",
		Example: "  gitswarm var get shop DB_PASSWORD\n  gitswarm var get pr-42-shop DB_PASSWORD",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkStack(args[0]); err != nil {
				return err
			}
			if args[1] == "" || strings.ContainsAny(args[1], "=/") { // it would put a value into the URL
				return errors.New("the second argument must be a variable's name; to change a value, use `gitswarm var set`")
			}
			var got control.VariableValue
			path := "/v1/stacks/" + url.PathEscape(args[0]) + "/variables/" + url.PathEscape(args[1])
			if err := a.Get(cmd.Context(), path, url.Values{"preview": {strconv.FormatBool(preview)}}, &got); err != nil {
				return err
			}
			out := a.Stdout
			if !cli.IsTerminal(out) {
				out = cli.Raw(out)
			}
			return a.Show(got, func(bool) { fmt.Fprintln(out, got.Value) })
		},
	}
	cmd.Flags().BoolVar(&preview, "preview", false, "print the value that is stored for all of the stack's previews")
	return a.ListFlags(cmd)
}

func removeCommand(a *cli.App) *cobra.Command {
	var request control.VariablesRequest
	return changeCommand(a, &cobra.Command{
		Use: "rm STACK NAME…", Aliases: []string{"unset"}, Short: "Remove variables", Args: cobra.MinimumNArgs(2),
		Long: "Remove stored variables. If the stack still requires one, the change is refused and the stack keeps running.\n" +
			"Removing a value that overrides a generated one restores the generated value.",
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
		Long: "Restore the variables of the stack's last healthy revision, and clear a failed change from the status. To undo\n" +
			"a change that was deployed successfully, use `gitswarm rollback`.",
		Example: "  gitswarm var revert shop",
	}, &control.VariablesRequest{Revert: true}, func([]string) error { return nil })
}

func listCommand(a *cli.App) *cobra.Command {
	var preview bool
	cmd := &cobra.Command{
		Use: "ls [STACK]", Short: "List stored and generated variables (secret values are not shown)", Args: cobra.MaximumNArgs(1),
		Example: "  gitswarm var ls\n  gitswarm var ls shop --preview",
		RunE: func(cmd *cobra.Command, args []string) error {
			list := []control.Variable{}
			err := a.Get(cmd.Context(), "/v1/variables", url.Values{"stack": args, "public": {"true"}}, &list)
			if lacksPublicValues(err) {
				err = a.Get(cmd.Context(), "/v1/variables", url.Values{"stack": args}, &list)
			}
			if err != nil {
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
	table := a.Table("STACK", "NAME", "VISIBILITY", "STATE", "CHANGED", "BY", "VALUE")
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
		table.Add(v.Stack, v.Name, visibility, state, cli.Ago(time.Now(), v.Changed), cli.OrDash(v.By), shownValue(v))
	}
	table.Write(a.Stdout)
}

// shownValue returns an exposed value on one line.
func shownValue(v control.Variable) string {
	switch {
	case v.Generated:
		return "(generated)"
	case v.Public == nil:
		return "-"
	case *v.Public == "" || strings.ContainsFunc(*v.Public, func(r rune) bool { return !unicode.IsPrint(r) }):
		return strconv.Quote(*v.Public)
	}
	return *v.Public
}
