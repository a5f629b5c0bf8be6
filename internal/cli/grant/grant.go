// Package grant implements the subcommands of `gitswarm policy` that manage grants. It does not load
// Compose files or rules, so that gitswarm-client can include it.
package grant

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

// PolicyCommand returns `gitswarm policy` with the given `policy test` subcommand.
func PolicyCommand(a *cli.App, test *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: "policy", Short: "Grant stacks access to nodes, and test policy rules",
		Example: "  gitswarm policy ls\n  gitswarm policy test",
	}
	cmd.AddCommand(grantCommand(a), listCommand(a), revokeCommand(a), test)
	return cmd
}

func grantCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(cli.WarnIfUnknown(&cobra.Command{
		Use: "grant STACK[/SERVICE] RULE [VALUE] [+ …]", Short: "Exempt a stack from a built-in policy rule", Args: cobra.MinimumNArgs(2),
		Long: "Exempt a stack from a built-in policy rule, such as privileged or sensitive-bind. A refusal prints the\n" +
			"command that you need. The grant is stored in the cluster, and a refused commit then deploys automatically.\n\n" +
			"Without SERVICE, the grant covers all services of the stack. Without VALUE, it covers every path,\n" +
			"capability or domain. Previews never get grants. To add several grants at once, separate them with +.\n\n" +
			"The rules kv-read and kv-write give access to another stack's keys in the key-value store. Their VALUE is\n" +
			"that stack's name, and is required.\n\n" +
			"The rules masked-data and unmasked-data release the stack's backups. Their VALUE is the receiver, which is\n" +
			"previews or the name of an environment, and is required. masked-data covers only volumes whose backup has a\n" +
			"mask. unmasked-data also covers the others, and a volume that has a mask is still masked.\n\n" +
			"The rules shared-network, shared-volume, shared-secret, shared-config, shared-path and shared-key take an\n" +
			"environment in place of STACK, and let it use what belongs to another. All but shared-key need a VALUE.",
		Example: "  gitswarm policy grant shop/web capability NET_ADMIN + shop/vpn privileged\n  gitswarm policy grant traefik docker-api\n  gitswarm policy grant shop kv-read config\n" +
			"  gitswarm policy grant shop masked-data previews\n  gitswarm policy grant staging shared-network proxy",
		RunE: func(cmd *cobra.Command, args []string) error { return post(a, cmd, "/v1/grants", args) },
	}))
}

func revokeCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "revoke STACK[/SERVICE] RULE [VALUE] [+ …]", Short: "Revoke a policy grant", Args: cobra.MinimumNArgs(2),
		Long: "Revoke a grant, with the arguments that added it. The stack's containers keep running, but gitswarm\n" +
			"starts none that needs the grant, and refuses such commits. An environment gets its own of what it shared.",
		Example: "  gitswarm policy revoke shop/web capability NET_ADMIN",
		RunE:    func(cmd *cobra.Command, args []string) error { return post(a, cmd, "/v1/grants/revoke", args) },
	})
}

// parseGrants returns the request for each grant in a list that "+" separates.
func parseGrants(args []string) (requests []map[string]string, err error) {
	for {
		end := slices.Index(args, "+")
		if end < 0 {
			end = len(args)
		}
		words := args[:end]
		if len(words) < 2 || len(words) > 3 {
			return nil, fmt.Errorf("%q is not a grant: use STACK[/SERVICE] RULE [VALUE], and separate several grants with +", strings.Join(words, " "))
		}
		if slices.Contains(words, "") || strings.HasSuffix(words[0], "/") { // an unset shell variable must not widen a grant
			return nil, errors.New("an argument is empty: omit SERVICE or VALUE to cover all of them")
		}
		stack, service, _ := strings.Cut(words[0], "/")
		requests = append(requests, map[string]string{"stack": stack, "service": service, "rule": words[1], "value": strings.Join(words[2:], "")})
		if end == len(args) {
			return requests, nil
		}
		args = args[end+1:]
	}
}

func post(a *cli.App, cmd *cobra.Command, path string, args []string) error {
	requests, err := parseGrants(args)
	if err != nil {
		return err
	}
	warned := map[string]bool{}
	for _, request := range requests {
		var done control.Done
		if err := a.Post(cmd.Context(), path, request, &done); err != nil {
			return err
		}
		for _, warning := range done.Warnings {
			if !warned[warning] {
				fmt.Fprintln(a.Stderr, "warning:", warning)
			}
			warned[warning] = true
		}
		if err := a.ShowDone(done); err != nil {
			return err
		}
	}
	return nil
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List policy grants and where they come from", Args: cobra.NoArgs,
		Long: "List policy grants. ORIGIN is cluster for those added with `gitswarm policy grant`, and file for those\n" +
			"under allow: in the leader's configuration file.",
		Example: "  gitswarm policy ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var grants []control.Grant
			return a.List(cmd, "/v1/grants", &grants, func(bool) {
				list := a.Table("GRANTED TO", "RULE", "VALUE", "ORIGIN", "BY", "AGE")
				for _, g := range grants {
					age := "-"
					if g.Created != nil {
						age = cli.Ago(time.Now(), *g.Created)
					}
					list.Add(strings.TrimSuffix(g.Stack+"/"+g.Service, "/"), g.Rule, cmp.Or(g.Value, "(any)"), cmp.Or(g.Origin, "file"), cli.OrDash(g.By), age)
				}
				list.Write(a.Stdout)
			})
		},
	})
}
