package names

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// AddCompletion makes the shell complete the names in the arguments and flags of all commands below parent.
func AddCompletion(a *cli.App, parent *cobra.Command) {
	addFlag := func(cmd *cobra.Command, flag string, kinds ...kind) {
		// This fails only if the flag already has a completion.
		_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
			return complete(a, cmd, kinds, nil, prefix), cobra.ShellCompDirectiveNoFileComp
		})
	}
	if !parent.HasParent() {
		addFlag(parent, "context", savedContext)
	}
	for _, cmd := range parent.Commands() {
		AddCompletion(a, cmd)
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if kinds := flagKinds(cmd, flag); len(kinds) > 0 {
				addFlag(cmd, flag.Name, kinds...)
			}
		})
		if cmd.ValidArgsFunction == nil && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = completeArgument(a)
		}
	}
}

func completeArgument(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		word := placeholder(cmd.Use, len(args))
		kinds := kindsOf(cmd, word)
		if len(kinds) == 0 || strings.Contains(word, "SERVICE:") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		directive := cobra.ShellCompDirectiveNoFileComp
		if slices.Contains(kinds, service) || strings.Contains(word, "STACK/NAME") { // more may follow, such as a slot
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		if kinds[0] == stack && !strings.Contains(prefix, "/") {
			kinds = kinds[:1]
		}
		return complete(a, cmd, kinds, args, prefix), directive
	}
}

func complete(a *cli.App, cmd *cobra.Command, kinds []kind, given []string, prefix string) (names []string) {
	cmd.Root().PersistentPreRun(cmd, nil) // selects the cluster; Cobra ran it before it parsed the flags
	objects, _ := newCatalog(a).list(cmd.Context(), kinds...)
	for _, o := range objects {
		if strings.HasPrefix(o.name, prefix) && !slices.Contains(given, o.name) {
			names = append(names, o.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
