package stack

import (
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func inspectCommand(a *cli.App) *cobra.Command {
	var revision string
	cmd := &cobra.Command{
		Use:   "inspect STACK[/SERVICE[.SLOT]] | TASK",
		Short: "Show detailed information about a stack, service or task",
		Long: "Show detailed information about a stack, service or task: its status, its record in the cluster, and the\n" +
			"definition loaded from the repository. The output is YAML, or JSON with -o json.",
		Example: "  gitswarm inspect shop\n  gitswarm inspect shop/web --revision 3f2c91a\n" +
			"  gitswarm inspect shop -o json | jq .record.quarantine",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"target": {args[0]}}
			if revision != "" {
				query.Set("revision", revision)
			}
			var found status.Inspection
			if err := a.Get(cmd.Context(), "/v1/inspect", query, &found); err != nil {
				return err
			}
			if a.Output == "" || a.Output == "wide" {
				a.Output = "yaml"
			}
			return a.Encode(found, a.Output)
		},
	}
	cmd.Flags().StringVar(&revision, "revision", "", "commit whose definition to show (default: the running revision)")
	return a.ListFlags(cmd)
}
