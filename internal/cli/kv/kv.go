// Package kv implements `gitswarm kv`, which inspects and edits the stacks' keys in the key-value store.
// Applications choose those keys and values, so it never writes their control characters to a terminal.
package kv

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm kv` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "kv", Short: "Inspect and edit the keys that stacks keep in the key-value store",
		Long: "Inspect and edit the Consul-compatible key-value store, in which each stack has its own keys. Viewers can\n" +
			"list keys and locks. Reading or changing a value requires the operator role, and is recorded in the events.",
		Example: "  gitswarm kv ls\n  gitswarm kv set shop config/color blue\n  gitswarm kv get shop config/color",
	}
	cmd.AddCommand(listCommand(a), getCommand(a), putCommand(a), removeCommand(a), exportCommand(a), importCommand(a), sessionCommand(a))
	return cmd
}

// stackAnd accepts a stack name followed by further arguments.
func stackAnd(least, most int) cobra.PositionalArgs {
	count := cobra.RangeArgs(1+least, 1+most)
	if least == most {
		count = cobra.ExactArgs(1 + least)
	}
	return cobra.MatchAll(count, func(cmd *cobra.Command, args []string) error {
		if args[0] == "" || strings.ContainsAny(args[0], "/.") {
			return fmt.Errorf("the first argument must be a stack (usage: %s)", cmd.UseLine())
		}
		return nil
	})
}

func pathOf(stack, rest string) string { return "/v1/stacks/" + url.PathEscape(stack) + "/" + rest }

// optional returns an argument, or "" if it was omitted.
func optional(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// checkKey must be called before a key is encoded, because JSON replaces invalid UTF-8.
func checkKey(key string) error {
	if key == "" {
		return errors.New("the key is empty")
	}
	return kv.Request{Ops: []kv.Op{{Verb: kv.OpSet, Key: key}}}.Validate()
}

// quoteIfNeeded returns a name as it can be shown in a table.
func quoteIfNeeded(name string) string {
	if quoted := strconv.Quote(name); len(quoted) != len(name)+2 || strings.Contains(name, " ") {
		return quoted
	}
	return name
}

// escapeValue replaces what a terminal would interpret or hide, except for line feeds and tabs.
func escapeValue(value []byte) string {
	var text strings.Builder
	for len(value) > 0 {
		r, size := utf8.DecodeRune(value)
		if r == '\n' || r == '\t' || unicode.IsGraphic(r) && (r != utf8.RuneError || size > 1) {
			text.WriteRune(r)
		} else {
			text.WriteString(strings.Trim(strconv.Quote(string(value[:size])), `"`))
		}
		value = value[size:]
	}
	return text.String()
}

func getCommand(a *cli.App) *cobra.Command {
	return a.OutputFlag(&cobra.Command{
		Use: "get STACK KEY", Short: "Print a value", Args: stackAnd(1, 1),
		Long: "Print a value. A file or pipe gets its exact bytes, without a final newline. On a terminal, control\n" +
			"characters are escaped. With -o json, the value is base64-encoded and comes with its flags and modify index.",
		Example: "  gitswarm kv get shop config/color\n  gitswarm kv get shop config/color -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkKey(args[1]); err != nil {
				return err
			}
			var entry control.KVValue
			if err := a.Get(cmd.Context(), pathOf(args[0], "keys/value"), url.Values{"key": {args[1]}}, &entry); err != nil {
				return err
			}
			return a.Show(entry, func(bool) {
				if cli.IsTerminal(a.Stdout) {
					fmt.Fprintln(a.Stdout, strings.TrimSuffix(escapeValue(entry.Value), "\n"))
				} else {
					fmt.Fprintf(cli.Raw(a.Stdout), "%s", entry.Value)
				}
			})
		},
	}, "json", "yaml")
}

func putCommand(a *cli.App) *cobra.Command {
	var pair control.KVPair
	var file string
	var cas uint64
	cmd := &cobra.Command{
		Use: "set STACK KEY [VALUE]", Short: "Write a value", Args: stackAnd(1, 2),
		Long: "Write a value. If VALUE is - or omitted, the command stores the exact bytes of standard input, or prompts\n" +
			"on a terminal. A locked key stays locked.\n\n" +
			"The stack does not have to exist yet, but its keys are deleted after 7 days unless it is deployed.",
		Example: "  gitswarm kv set shop config/color blue\n  gitswarm kv set shop config/color red --cas 42\n" +
			"  gitswarm kv set shop config/logo --file logo.png",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkKey(args[1]); err != nil {
				return err
			}
			pair.Key = args[1]
			if pair.Value, err = readValue(a, args[1:], file, cmd.Flags().Changed("file")); err != nil {
				return err
			}
			request := control.PutKeysRequest{Keys: []control.KVPair{pair}}
			if cmd.Flags().Changed("cas") {
				request.CAS = &cas
			}
			var done control.Done
			if err := a.Post(cmd.Context(), pathOf(args[0], "keys"), request, &done); err != nil {
				return err
			}
			return showDone(a, done)
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "store the exact bytes of this file")
	cmd.Flags().Uint64Var(&pair.Flags, "flags", 0, "number to store with the key, for the application's own use")
	cmd.Flags().Uint64Var(&cas, "cas", 0, "write only if the key has this modify index, which kv ls shows; 0 only creates the key")
	return a.OutputFlag(cli.WarnIfUnknown(cmd), "json", "yaml")
}

// readValue returns the value for the arguments KEY [VALUE].
func readValue(a *cli.App, args []string, file string, fromFile bool) ([]byte, error) {
	switch {
	case fromFile && len(args) > 1:
		return nil, errors.New("pass either VALUE or --file")
	case fromFile:
		return a.ReadFile(file, swarm.MaxKVValueSize)
	case len(args) > 1 && args[1] != "-":
		return []byte(args[1]), nil
	}
	value, err := cli.ReadSecret(a, quoteIfNeeded(args[0]))
	if err == nil && len(value) == 0 { // the command that feeds a pipe may have failed
		return nil, errors.New("standard input is empty; to write an empty value, pass '' as VALUE")
	}
	return value, err
}

func showDone(a *cli.App, done control.Done) error {
	for _, warning := range done.Warnings {
		fmt.Fprintln(a.Stderr, "warning:", warning)
	}
	return a.ShowDone(done)
}
