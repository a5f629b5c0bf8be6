// Package token implements `gitswarm user` and `gitswarm node join-token`: user tokens, join tokens and
// trusted OIDC issuers.
package token

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the user command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "user", Short: "Give people and CI pipelines access, with tokens or single sign-on",
		Example: "  gitswarm user add ana --role operator\n  gitswarm user add ci --role ci --env staging --expires 90d\n  gitswarm user ls",
	}
	cmd.AddCommand(userTokenCommand(a), tokenTrustCommand(a), tokenListCommand(a), tokenRemoveCommand(a))
	return cmd
}

// JoinCommand returns `node join-token`.
func JoinCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "join-token", Short: "Print or rotate the tokens with which a host joins without SSH",
		Example: "  gitswarm node join-token worker\n  gitswarm node join-token manager --rotate",
	}
	cmd.AddCommand(joinTokenCommand(a, swarm.RoleWorker), joinTokenCommand(a, swarm.RoleManager))
	return cmd
}

func joinTokenCommand(a *cli.App, role string) *cobra.Command {
	var rotate, quiet bool
	cmd := &cobra.Command{
		Use: role, Short: "Print the command to join the cluster as a " + role, Args: cobra.NoArgs,
		Long: "Print the command that joins a host to the cluster as a " + role + ".\n\n" +
			"Use --rotate to replace the join token. The old token stops working; nodes that have already joined are\n" +
			"not affected.",
		Example: "  gitswarm node join-token " + role + "\n  ssh w2 $(gitswarm node join-token " + role + ")\n  gitswarm node join-token " + role + " --rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var token control.JoinToken
			if err := a.Post(cmd.Context(), "/v1/cluster/join-token", map[string]any{"role": role, "rotate": rotate}, &token); err != nil {
				return err
			}
			return a.Show(token, func(bool) {
				if quiet {
					fmt.Fprintln(a.Stdout, token.Token)
					return
				}
				fmt.Fprintln(a.Stdout, token.Command)
			})
		},
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, "generate a new join token and invalidate the old one")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only the token")
	return a.ListFlags(cmd)
}

func userTokenCommand(a *cli.App) *cobra.Command {
	var role, env, source, expires string
	var quiet bool
	cmd := &cobra.Command{
		Use: "add NAME --role ROLE", Short: "Create an API token for a user or CI pipeline", Args: cobra.ExactArgs(1),
		Long: "Create an API token for a user or CI pipeline. The token is shown only once. Each RBAC role includes the\n" +
			"permissions of the roles listed before it:\n\n" +
			"  viewer    read-only access; secrets are never shown\n" +
			"  ci        can also run plans and sync sources\n" +
			"  operator  can also change nodes, stacks and sources\n" +
			"  admin     can also manage tokens, keys, certificates and backups",
		Example: "  gitswarm user add ana --role operator --expires 90d\n" +
			"  gitswarm user add pipeline --role ci --env staging --expires 365d -q > token",
		RunE: func(cmd *cobra.Command, args []string) error {
			life, err := duration.Parse(expires, time.Second)
			if err != nil {
				return fmt.Errorf("invalid --expires: %w", err)
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			host, _ := client.PublicHost(cmd.Context())
			request := map[string]any{"name": args[0], "role": role, "seconds": int(life.Seconds()), "host": host}
			if env != "" {
				request["environment"] = env
			}
			if source != "" {
				request["source"] = source
			}
			var made control.MadeToken
			if err := client.Post(cmd.Context(), "/v1/tokens", request, &made); err != nil {
				return err
			}
			return a.Show(made, func(bool) {
				fmt.Fprintln(a.Stdout, made.Secret)
				if !quiet {
					fmt.Fprintf(a.Stderr, "token for %s, valid for %s; it will not be shown again. To use it, save it to FILE on the client and run:\n  %s\n",
						made.Name, status.Ago(life), made.Command)
				}
			})
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "RBAC role: viewer, ci, operator or admin")
	addEnvFlag(cmd, &env)
	cmd.Flags().StringVar(&source, "source", "", "restrict a viewer or ci token to one source")
	cmd.Flags().StringVar(&expires, "expires", "90d", "`duration` for which the token is valid (maximum 730d)")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only the token")
	_ = cmd.MarkFlagRequired("role")
	_ = cmd.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(userRoles(), cobra.ShellCompDirectiveNoFileComp))
	return a.ListFlags(cmd)
}

func addEnvFlag(cmd *cobra.Command, name *string) {
	cmd.Flags().Var((*environment.Flag)(name), "env", "restrict the viewer, ci or operator role to one environment")
}

func userRoles() []string { return []string{"viewer", "ci", "operator", "admin"} }

func tokenListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List API tokens and trusted CI jobs and users (secrets are not shown)", Example: "  gitswarm user ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			tokens := []control.Token{}
			if err := client.Get(cmd.Context(), "/v1/tokens", nil, &tokens); err != nil {
				return err
			}
			var cluster control.Cluster // names the provider that people log in at now
			if slices.ContainsFunc(tokens, func(t control.Token) bool { return t.People != nil }) {
				if err := client.Get(cmd.Context(), "/v1/cluster", nil, &cluster); err != nil {
					return err
				}
			}
			return a.Show(tokens, func(bool) {
				list := a.Table("ID", "NAME", "ROLE", "SOURCE", "CREATED", "EXPIRES")
				for _, token := range tokens {
					expires := "in " + cli.TimeLeft(time.Until(token.Expires))
					switch {
					case token.Expired:
						expires = "expired"
					case token.People != nil && token.People.Issuer != cluster.OIDCIssuer:
						expires = "inactive: issuer is " + token.People.Issuer
					case token.Jobs != nil, token.People != nil:
						expires = "never"
					}
					list.Add(token.ID, token.Name, token.Role, cli.OrDash(token.Source), cli.Ago(time.Now(), token.Created), expires)
				}
				list.Write(a.Stdout)
			})
		},
	})
}

func tokenRemoveCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rm NAME…", Short: "Revoke API tokens or trust rules by ID or name", Args: cobra.MinimumNArgs(1),
		Example: "  gitswarm user rm pipeline\n  gitswarm user rm github:org/stacks\n  gitswarm user rm email:ana@example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ForEach(a, args, func(client *cli.Client, name string) (done control.Done, err error) {
				return done, client.Call(cmd.Context(), http.MethodDelete, "/v1/tokens/"+url.PathEscape(name), nil, nil, "", &done)
			})
		},
	})
}
