package kv

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func removeCommand(a *cli.App) *cobra.Command {
	var recurse, all, yes bool
	cmd := &cobra.Command{
		Use: "rm STACK [KEY]", Aliases: []string{"delete"}, Short: "Delete keys", Args: stackAnd(0, 1),
		Long: "Delete a key, the keys with a prefix, or all keys of a stack. Unless it deletes a single key that is not\n" +
			"locked, the command asks for confirmation. Deleting a locked key lets another client acquire its lock at once.",
		Example: "  gitswarm kv rm shop config/color\n  gitswarm kv rm shop cache/ --recurse --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, request := args[0], control.RemoveKeysRequest{Key: optional(args, 1), Recurse: recurse || all}
			switch {
			case all && len(args) > 1:
				return errors.New("pass either KEY or --all")
			case !all && request.Key == "": // an unset shell variable must not match every key
				return errors.New("no key given; to delete all keys of the stack, pass --all")
			case !all:
				if err := checkKey(request.Key); err != nil {
					return err
				}
			}
			var matches control.KVKeys
			if err := a.Get(cmd.Context(), pathOf(stack, "keys"), url.Values{"prefix": {request.Key}, "limit": {"10"}}, &matches); err != nil {
				return err
			}
			if request.Recurse && matches.Total == 0 {
				return a.ShowDone(control.Done{Text: "no keys to delete"})
			}
			if !yes {
				if err := confirmRemoval(a, request, matches); err != nil {
					return err
				}
			}
			return cli.PostAndShow(a, cmd, pathOf(stack, "keys/remove"), request)
		},
	}
	cmd.Flags().BoolVarP(&recurse, "recurse", "r", false, "delete every key that begins with KEY")
	cmd.Flags().BoolVar(&all, "all", false, "delete all keys of the stack")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	return a.OutputFlag(cmd, "json", "yaml")
}

// confirmRemoval gets the first of the keys that begin with the request's key.
func confirmRemoval(a *cli.App, request control.RemoveKeysRequest, matches control.KVKeys) error {
	var what string
	switch {
	case request.Recurse:
		for _, key := range matches.Keys {
			fmt.Fprintln(a.Stderr, " ", quoteIfNeeded(key.Key))
		}
		if more := matches.Total - len(matches.Keys); more > 0 {
			fmt.Fprintf(a.Stderr, "  and %d more\n", more)
		}
		if what = cli.Plural(matches.Total, "key"); matches.Locked > 0 {
			what += fmt.Sprintf(" (%d locked)", matches.Locked)
		}
	case matches.Total > 0 && matches.Keys[0].Key == request.Key && matches.Keys[0].Lock != nil:
		what = "a key that is locked by " + holderOf(matches.Keys[0].Lock)
	default:
		return nil
	}
	if !a.Interactive() {
		return fmt.Errorf("deleting %s requires confirmation; pass --yes when not on a terminal", what)
	}
	if !a.Confirm("Delete " + what + "?") {
		return errors.New("nothing was deleted")
	}
	return nil
}
