package token

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

// trustUsersCommand returns a command that grants single sign-on access to users of the cluster's
// OIDC provider. kind is the claim to match: email, domain or group.
func trustUsersCommand(a *cli.App, kind, value, subject, example string) *cobra.Command {
	var role, env, source string
	var force bool
	cmd := &cobra.Command{
		Use: kind + " " + value + " --role ROLE", Short: "Allow " + subject + " to log in to the web UI", Args: cobra.ExactArgs(1),
		Long: "Allow " + subject + " to log in to the web UI with single sign-on (SSO).\n" +
			"Users authenticate with the OpenID Connect provider set by `gitswarm cluster set --oidc-issuer`.\n\n" +
			"If several rules match a user, only one applies. A rule for all sources takes precedence over a rule for\n" +
			"one source. Among the remaining rules, the one with the highest role applies. To revoke access, run\n" +
			"`gitswarm user rm`.",
		Example: example,
		RunE: func(cmd *cobra.Command, args []string) error {
			request := map[string]any{"kind": kind, "value": args[0], "role": role}
			if force {
				request["force"] = true
			}
			if env != "" {
				request["environment"] = env
			}
			if source != "" {
				request["source"] = source
			}
			var trusted control.Token
			if err := a.Post(cmd.Context(), "/v1/tokens/people", request, &trusted); err != nil {
				return err
			}
			return a.Show(trusted, func(bool) { fmt.Fprintf(a.Stdout, "%s can log in with role %s\n", trusted.Name, trusted.Role) })
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "RBAC role: viewer, ci, operator or admin")
	addEnvFlag(cmd, &env)
	cmd.Flags().StringVar(&source, "source", "", "restrict the viewer or ci role to one source")
	_ = cmd.MarkFlagRequired("role")
	_ = cmd.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(userRoles(), cobra.ShellCompDirectiveNoFileComp))
	if kind != "group" {
		cmd.Flags().BoolVar(&force, "force", false, "trust addresses although the provider may not have verified them, as with Gitea")
	}
	return a.ListFlags(cmd)
}
