package cluster

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/webhook"
)

func sourceWebhookCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "webhook SOURCE", Short: "Show the webhook settings for deploying on push", Args: cobra.ExactArgs(1),
		Long: "Show the webhook settings to enter on your git server, so that gitswarm fetches the repository\n" +
			"immediately after each push. To receive webhooks, you must enable the remote API\n" +
			"(`gitswarm cluster set --api-domain` or `--api-listen`).\n\n" +
			"GitHub, GitLab, Gitea, Forgejo and Bitbucket sign their requests with the printed secret. gitswarm\n" +
			"checks only the signature of a request and ignores its payload.\n\n" +
			"For any other git server, use the URL on the last line of the output, which needs no signature. Anyone\n" +
			"who knows this URL can trigger a fetch, but cannot do anything else.",
		Example: "  gitswarm source webhook src-5c1d2e3f",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			var hook control.Webhook
			if err := client.Get(cmd.Context(), "/v1/sources/"+url.PathEscape(args[0])+"/webhook", nil, &hook); err != nil {
				return err
			}
			return a.Show(hook, func(bool) {
				host, isDomain := client.PublicHost(cmd.Context())
				where, settings := webhook.Settings(hook.Forge, "https://"+host+hook.SignedPath, hook.Secret)
				fmt.Fprintln(a.Stderr, "Add a webhook on your git server"+strings.TrimSuffix(", under "+where, ", under ")+":")
				for _, s := range settings {
					if isDomain && s.Value == webhook.Unverified {
						s.Value = "on"
					}
					fmt.Fprintf(a.Stderr, "  %-25s %s\n", s.Field, s.Value)
				}
				fmt.Fprintln(a.Stderr, "If the server does not support webhook secrets, use this URL instead:")
				fmt.Fprintf(a.Stdout, "https://%s%s\n", host, hook.Path)
			})
		},
	})
}
