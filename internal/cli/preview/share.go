package preview

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func shareCommand(a *cli.App) *cobra.Command {
	var source, ttl string
	var revoke bool
	cmd := &cobra.Command{
		Use: "share NAME", Short: "Create or revoke links that open a preview without a password", Args: cobra.ExactArgs(1),
		Long: "Print a share link for each URL of a preview. Anyone who has one of them can open all of the preview's\n" +
			"domains, until the link expires or the preview is removed. New commits do not affect it.\n\n" +
			"--revoke revokes all links of the preview and logs its visitors out. The password keeps working, and\n" +
			"the comment on a private repository's pull request gets a new link.",
		Example: "  gitswarm preview share pr-42 --ttl 2h\n  gitswarm preview share pr-42 --revoke",
		RunE: func(cmd *cobra.Command, args []string) error {
			path, query := "/v1/previews/"+url.PathEscape(args[0])+"/links", url.Values{}
			if revoke && ttl != "" {
				return errors.New("preview share: --revoke creates no link, so it takes no --ttl; revoke first, and then share again")
			}
			if revoke {
				return callAndShow(a, cmd, http.MethodDelete, path, query, source)
			}
			if ttl != "" {
				query.Set("ttl", ttl)
			}
			if source != "" {
				query.Set("source", source)
			}
			var shared control.PreviewLinks
			if err := a.Call(cmd.Context(), http.MethodPost, path, query, nil, "", &shared); err != nil {
				return err
			}
			return a.Show(shared, func(bool) {
				for _, link := range shared.Links {
					fmt.Fprintln(a.Stdout, link)
				}
				fmt.Fprintf(a.Stderr, "anyone with a link can open the preview until %s; to end that sooner, add --revoke\n", shared.Expires.Format(time.RFC3339))
			})
		},
	}
	cmd.Flags().StringVar(&ttl, "ttl", "", "`duration` until the links expire, such as 3d or 12h (default: the preview's remaining time)")
	cmd.Flags().BoolVar(&revoke, "revoke", false, "revoke all links and end all sessions")
	sourceFlag(cmd, &source)
	return a.ListFlags(cmd)
}
