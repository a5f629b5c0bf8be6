package token

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func tokenTrustCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "trust", Short: "Grant access through OIDC: keyless CI jobs and single sign-on (SSO) to the web UI",
		Example: "  gitswarm user trust email ana@example.org --role admin\n  gitswarm user trust domain example.org --role viewer\n  gitswarm user trust github --repo org/stacks\n  gitswarm user trust gitlab --project group/stacks --issuer https://gitlab.example.com",
	}
	cmd.AddCommand(trustCommand(a, ciProvider{
		kind: swarm.GitHub, name: "GitHub", flag: "repo", issuer: "OIDC issuer URL, for GitHub Enterprise Server: https://HOST/_services/token",
		example: "  gitswarm user trust github --repo org/stacks\n  gitswarm user trust github --repo org/stacks --role operator --ref refs/heads/main",
		snippet: "permissions:\n  contents: read\n  id-token: write\nenv:",
	}), trustCommand(a, ciProvider{
		kind: swarm.GitLab, name: "GitLab", flag: "project", issuer: "OIDC issuer URL, for self-managed GitLab: https://gitlab.example.com",
		example: "  gitswarm user trust gitlab --project group/stacks --env staging",
		snippet: "id_tokens:\n  GITSWARM_TOKEN:\n    aud: AUDIENCE\nvariables:",
	}), trustCommand(a, ciProvider{
		kind: swarm.Forgejo, name: "Forgejo", flag: "repo", issuer: "https://HOST/api/actions",
		example: "  gitswarm user trust forgejo --repo org/stacks --issuer https://codeberg.org/api/actions",
		snippet: "enable-openid-connect: true\nenv:",
	}),
		trustUsersCommand(a, "email", "ADDRESS", "the user with an email address", "  gitswarm user trust email ana@example.org --role operator"),
		trustUsersCommand(a, "domain", "DOMAIN", "all users in an email domain", "  gitswarm user trust domain example.org --role viewer"),
		trustUsersCommand(a, "group", "NAME", "the members of a group", "  gitswarm user trust group ops --role operator\n  gitswarm user trust group shop --role viewer --source src-5c1d2e3f"))
	return cmd
}

// ciProvider holds the parts of a `token trust` subcommand that differ between CI systems.
type ciProvider struct {
	kind                        swarm.ForgeKind
	name, flag, issuer, example string
	snippet                     string // workflow YAML with an AUDIENCE placeholder; environment variables are appended to it
}

func trustCommand(a *cli.App, forge ciProvider) *cobra.Command {
	request := map[string]*string{"repository": new(string), "issuer": new(string), "role": new(string), "source": new(string), "ref": new(string)}
	request["environment"] = new(string)
	cmd := &cobra.Command{
		Use: string(forge.kind) + " --" + forge.flag + " NAME", Short: "Trust the CI jobs of a repository on " + forge.name, Args: cobra.NoArgs,
		Long: "Allow the CI jobs of a repository on " + forge.name + " to use the API without a stored secret. Jobs authenticate\nwith the short-lived OpenID Connect (OIDC) ID tokens that " + forge.name + " issues.\n\n" +
			"The command prints the settings to add to the pipeline. To revoke access, run `gitswarm user rm`.",
		Example: forge.example,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			body := map[string]string{"forge": string(forge.kind)}
			for name, value := range request {
				if *value != "" {
					body[name] = *value
				}
			}
			var trusted control.Trusted
			if err := client.Post(cmd.Context(), "/v1/tokens/jobs", body, &trusted); err != nil {
				return err
			}
			return a.Show(trusted, func(bool) {
				fmt.Fprintf(a.Stderr, "%s is trusted with role %s. Add this to its CI configuration:\n", trusted.Name, trusted.Role)
				host, isDomain := client.PublicHost(cmd.Context())
				if isDomain {
					host += ":443" // or each command would first wait for port 2380, which a firewall may drop
				}
				fmt.Fprintf(a.Stdout, "%s\n  GITSWARM_HOST: https://%s\n", strings.ReplaceAll(forge.snippet, "AUDIENCE", trusted.Audience), host)
				if !isDomain {
					fmt.Fprintf(a.Stdout, "  GITSWARM_CA_PIN: %s\n", trusted.Pin)
				}
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(request["repository"], forge.flag, "", "repository whose jobs to trust, such as org/stacks")
	flags.StringVar(request["issuer"], "issuer", "", forge.issuer)
	flags.StringVar(request["role"], "role", string(swarm.UserCI), "RBAC role: viewer, ci, operator or admin")
	addEnvFlag(cmd, request["environment"])
	flags.StringVar(request["source"], "source", "", "restrict the viewer or ci role to one source")
	flags.StringVar(request["ref"], "ref", "", "only trust jobs for this ref, such as refs/heads/main, or any for all refs and pull requests (default: the deployed branch; required for the operator and admin roles)")
	_ = cmd.MarkFlagRequired(forge.flag)
	if forge.kind == swarm.Forgejo { // Forgejo has no default issuer
		_ = cmd.MarkFlagRequired("issuer")
	}
	_ = cmd.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(userRoles(), cobra.ShellCompDirectiveNoFileComp))
	return a.ListFlags(cmd)
}
