package root

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// aliases are the released names of commands that have moved. An alias includes the subcommands.
// Aliases print no warning, because scripts read standard error too.
var aliases = []struct{ released, current string }{
	{"apply", "stack apply"},
	{"backup-target", "backup target"},
	{"ca rotate", "cluster rotate-ca"},
	{"env", "var"},
	{"expedite", "stack expedite"},
	{"history", "stack history"},
	{"kv put", "kv set"},
	{"machine add", "node add"},
	{"rebalance", "stack rebalance"},
	{"redeploy", "restart"},
	{"restore", "cluster restore"},
	{"resume", "stack resume"},
	{"suspend", "stack suspend"},
	{"token ls", "user ls"},
	{"token manager", "node join-token manager"},
	{"token rm", "user rm"},
	{"token trust", "user trust"},
	{"token user", "user add"},
	{"token worker", "node join-token worker"},
	{"unlock", "cluster unlock"},
	{"unlock-key", "cluster unlock-key"},
	{"upgrade", "cluster upgrade"},
	{"volume backups", "backup ls"},
	{"volume backups download", "backup download"},
	{"volume backups rm", "backup rm"},
	{"volume backups verify", "backup verify"},
	{"volume release", "volume abandon"},
}

// addAliases adds the aliases as hidden commands. The commands that they refer to must be complete.
func addAliases(a *cli.App, root *cobra.Command) {
	root.AddCommand(
		&cobra.Command{Use: "ca", Hidden: true, Short: "Moved to `gitswarm cluster rotate-ca`"},
		&cobra.Command{Use: "token", Hidden: true, Short: "Moved to `gitswarm user` and `gitswarm node join-token`"},
	)
	for _, alias := range aliases {
		space := strings.LastIndexByte(alias.released, ' ')
		parent := lookup(root, alias.released[:space+1])
		cmd := aliasOf(lookup(root, alias.current), alias.released[space+1:])
		cmd.Hidden = !parent.Hidden // the help of a hidden command still lists its subcommands
		parent.AddCommand(cmd)
	}
	acceptBackupFile(a, lookup(root, "backup"), lookup(root, "cluster backup"))
}

// lookup returns the command at a path below cmd, or nil.
func lookup(cmd *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		at := slices.IndexFunc(cmd.Commands(), func(child *cobra.Command) bool { return child.Name() == name })
		if at < 0 {
			return nil
		}
		cmd = cmd.Commands()[at]
	}
	return cmd
}

// aliasOf returns a command with another name that shares the flags and the code of target.
func aliasOf(target *cobra.Command, name string) *cobra.Command {
	cmd := &cobra.Command{
		Use: name + strings.TrimPrefix(target.Use, target.Name()), Aliases: target.Aliases,
		Short: target.Short, Example: target.Example,
		Long: "This is another name for `" + target.CommandPath() + "`.\n\n" + target.Long,
		Args: target.Args, Annotations: target.Annotations, RunE: target.RunE,
		PreRun: func(cmd *cobra.Command, _ []string) { target.SetContext(cmd.Context()) }, // --env uses the target's
	}
	cmd.Flags().AddFlagSet(target.Flags())
	for _, child := range target.Commands() {
		cmd.AddCommand(aliasOf(child, child.Name()))
	}
	return cmd
}

// acceptBackupFile keeps `backup FILE` as an alias of `cluster backup`, although backup has subcommands.
func acceptBackupFile(a *cli.App, group, target *cobra.Command) {
	target.Flags().VisitAll(func(flag *pflag.Flag) {
		hidden := *flag
		hidden.Hidden = true
		group.Flags().AddFlag(&hidden)
	})
	group.SetUsageFunc(func(cmd *cobra.Command) error {
		group.RunE = nil // so that the usage shows only the subcommands
		return cmd.Root().UsageFunc()(cmd)
	})
	group.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 && !slices.ContainsFunc([]string{"key-file", "offsite", "target"}, cmd.Flags().Changed) {
			return fmt.Errorf("use %s, or else `gitswarm volume backup` or `gitswarm volume restore`", subcommands(cmd))
		}
		return target.Args(cmd, args)
	}
	group.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || cmd.Flags().Changed("key-file") {
			return target.RunE(cmd, args)
		}
		// The argument may be a mistyped subcommand or a volume.
		hint := fmt.Sprintf("This saves the cluster's state to the file %s, like `gitswarm cluster backup`. "+
			"To back up a volume, run `gitswarm volume backup STACK/VOLUME`.", args[0])
		if question := suggestCommand(group, args[0]); question != "" {
			hint += "\nOr " + question
		}
		if a.Interactive() {
			fmt.Fprintln(a.Stderr, hint)
			return target.RunE(cmd, args)
		}
		if err := target.RunE(cmd, args); err != nil {
			return fmt.Errorf("%w\n%s", err, hint)
		}
		return nil
	}
}

// translateBackupFile handles `backup FILE --key-file KEY` for a file that is named like a subcommand.
func translateBackupFile(root *cobra.Command, args []string) []string {
	if !slices.ContainsFunc(args, func(arg string) bool { return arg == "--key-file" || strings.HasPrefix(arg, "--key-file=") }) {
		return args
	}
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.Parent() != lookup(root, "backup") || cmd.Flags().Lookup("key-file") != nil {
		return args
	}
	return append([]string{"cluster", "backup", cmd.Name()}, rest...)
}
