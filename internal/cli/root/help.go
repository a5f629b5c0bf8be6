package root

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// A Section is a heading of the root help, with the names of its top-level commands in order.
type Section struct {
	Title  string
	Common string // always shown
	Other  string // shown by `help --all`
}

// Sections has every top-level command that is not hidden. A verb belongs at the top level only if it is
// part of a routine deployment, if Docker Compose has it, or if it acts on this host or working tree.
var Sections = []Section{
	{"Get started", "up down init status doctor", "validate import"},
	{"Deploy", "plan approve rollback restart", "retry release promote scale stop start"},
	{"Inspect and debug", "ps logs exec run ui", "events inspect stats cp port-forward"},
	{"Manage", "stack var secret volume backup source preview node cluster user",
		"canary cert image kv network notify policy registry route"},
	{"This host", "", "context join leave daemon version completion"},
}

// Commands returns the section's commands that root has: the common ones, or all.
func (s Section) Commands(root *cobra.Command, all bool) (commands []*cobra.Command) {
	names := s.Common
	if all {
		names += " " + s.Other
	}
	for name := range strings.FieldsSeq(names) {
		if cmd := lookup(root, name); cmd != nil {
			commands = append(commands, cmd)
		}
	}
	return commands
}

// setHelp shortens the root help to the common commands, and adds `help --all`.
func setHelp(root *cobra.Command) {
	var all bool
	standard := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			writeRootHelp(cmd.OutOrStdout(), root, all)
		} else {
			standard(cmd, args)
		}
	})
	root.InitDefaultHelpCmd()
	help := lookup(root, "help")
	help.Flags().BoolVarP(&all, "all", "a", false, "list every command")
	help.Args = func(_ *cobra.Command, args []string) error {
		topic, rest, err := root.Find(args)
		if err != nil {
			return err
		}
		return checkSubcommand(topic, rest)
	}
}

func writeRootHelp(w io.Writer, root *cobra.Command, all bool) {
	fmt.Fprintf(w, "%s.\nStart in a Compose project: `gitswarm up`, then `gitswarm init --repo .`\n\n", root.Short)
	fmt.Fprintln(w, "Usage: gitswarm [--context NAME | --host ADDRESS] COMMAND")
	for _, section := range Sections {
		for i, cmd := range section.Commands(root, all) {
			if i == 0 {
				fmt.Fprintf(w, "\n%s:\n", section.Title)
			}
			if all {
				writeTree(w, cmd, cmd.Name())
			} else {
				fmt.Fprintf(w, "  %-9s %s\n", cmd.Name(), cmd.Short)
			}
		}
	}
	if all {
		fmt.Fprintf(w, "\nGlobal flags:\n%s", root.PersistentFlags().FlagUsages())
	} else {
		fmt.Fprintln(w, "\n`gitswarm help --all` lists all commands. Each one takes --help.")
	}
}

func writeTree(w io.Writer, cmd *cobra.Command, path string) {
	fmt.Fprintf(w, "  %-24s %s\n", path, cmd.Short)
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			writeTree(w, child, path+" "+child.Name())
		}
	}
}
