package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func sourceRemoveCommand(a *cli.App) *cobra.Command {
	var purge, yes bool
	cmd := &cobra.Command{
		Use: "rm SOURCE", Short: "Remove a source, or a whole environment", Args: cobra.ExactArgs(1),
		Long: "Stop deploying from a repository. Its stacks keep running, and `gitswarm status` shows them as detached.\n\n" +
			"With --purge, also remove its stacks, their stored variables, its environment's encryption key, and the\n" +
			"tokens that are limited to it. The command lists all that and prompts for confirmation. It also accepts\n" +
			"the ID of a source that was removed earlier.",
		Example: "  gitswarm source rm src-5c1d2e3f\n  gitswarm source rm --env staging --purge",
		RunE: func(cmd *cobra.Command, args []string) error {
			if purge {
				return purgeSource(cmd.Context(), a, args[0], yes)
			}
			return cli.CallAndShow(a, cmd, http.MethodDelete, "/v1/sources/"+url.PathEscape(args[0]), nil)
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "also remove the source's stacks, variables, keys and tokens")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	return a.ListFlags(cmd)
}

func purgeSource(ctx context.Context, a *cli.App, id string, yes bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var purge control.SourcePurge
	path := "/v1/sources/" + url.PathEscape(id) + "/purge"
	if err := client.Post(ctx, path, map[string]bool{"dryRun": true}, &purge); err != nil {
		return err
	}
	writePurge(a.Stderr, id, purge)
	switch {
	case yes:
	case !a.Interactive():
		return errors.New("nothing was removed: this requires confirmation; pass --yes when not on a terminal")
	case !a.Confirm("Continue?"):
		return errors.New("nothing was removed")
	}
	if err := client.Post(ctx, path, struct{}{}, &purge); err != nil {
		return err
	}
	return a.Show(purge, func(bool) {
		fmt.Fprintf(a.Stdout, "removed source %s and %s\n", id, cli.Plural(len(purge.Stacks), "stack"))
	})
}

func writePurge(w io.Writer, id string, purge control.SourcePurge) {
	fmt.Fprintf(w, "this removes source %s\n", id)
	for _, group := range []struct {
		what  string
		names []string
	}{
		{"stacks", purge.Stacks},
		{"volumes, after 7 days (those of previews at once)", purge.Volumes},
		{"key-value data, after 7 days, of", purge.Keyspaces},
		{"stored variables of", purge.Variables},
		{"external secrets and configs", purge.Secrets},
		{"grants", purge.Grants},
		{"encryption keys", purge.Keys},
		{"tokens and trust rules", purge.Tokens},
	} {
		if len(group.names) > 0 {
			fmt.Fprintf(w, "  %s: %s\n", group.what, strings.Join(group.names, ", "))
		}
	}
}
