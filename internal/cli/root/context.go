package root

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

func contextCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "context", Short: "Manage contexts for connecting to remote clusters",
		Long: "Manage contexts. A context stores a cluster's address, CA certificate and token under a name.\n\n" +
			"Commands select a cluster in this order of precedence: --host, --context, GITSWARM_HOST,\n" +
			"GITSWARM_CONTEXT, then the context set with `gitswarm context use`. If none is set, they connect to the\n" +
			"local daemon.",
		Example: "  gitswarm context add prod ssh://ana@m1.example.com\n" +
			"  gitswarm context use prod\n  gitswarm --context prod status",
	}
	cmd.AddCommand(contextAddCommand(a), contextListCommand(a), contextUseCommand(a), contextRemoveCommand(a))
	return cmd
}

func contextAddCommand(a *cli.App) *cobra.Command {
	var host, tokenFile, pin, caFile string
	var replace bool
	cmd := &cobra.Command{
		Use: "add NAME [HOST]", Short: "Save a cluster's address and token as a context", Args: cobra.RangeArgs(1, 2),
		Long: "Save a cluster's address and token as a context, in a file that only you can read.\n\n" +
			"With ssh://[USER@]HOST[:PORT], commands reach a manager through your ssh client and ~/.ssh/config. This\n" +
			"needs no token and no open API port. The user must be root or in the group gitswarm on that manager.\n\n" +
			"With https://HOST[:2380], pass --ca-pin with the fingerprint of the cluster's certificate authority (CA),\n" +
			"as printed by `gitswarm user add`. If you pass neither --ca-pin nor --ca-file, gitswarm uses the\n" +
			"system's trusted root certificates.\n\n" +
			"Use --replace to update an existing context. Settings that you do not pass keep their values.",
		Example: "  gitswarm context add prod ssh://ana@m1.example.com\n" +
			"  gitswarm context add prod --host https://m1.example.com:2380 --token-file token --ca-pin sha256:…\n" +
			"  gitswarm context add prod --replace --token-file token\n" +
			"  gitswarm context add prod --replace --ca-pin sha256:…",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				if host != "" {
					return errors.New("context add: pass the address either as an argument or with --host")
				}
				host = args[1]
			}
			added := contexts.Context{Name: args[0], Host: host}
			token, err1 := cli.ReadSmallFile(tokenFile)
			authority, err2 := cli.ReadSmallFile(caFile)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			added.Token, added.CA = strings.TrimSpace(token), authority
			return addContext(cmd.Context(), a, added, pin, replace)
		},
	}
	cmd.Flags().StringVar(&host, "host", "", "address of any manager, as ssh://USER@HOST, https://HOST[:2380] or unix:///path")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "file containing a token created with gitswarm user add")
	cmd.Flags().StringVar(&pin, "ca-pin", "", "fingerprint of the cluster's CA certificate, sha256:…")
	cmd.Flags().StringVar(&caFile, "ca-file", "", "PEM file containing the cluster's CA certificate")
	cmd.Flags().BoolVar(&replace, "replace", false, "update an existing context; omitted flags keep their values")
	return cmd
}

// addContext keeps a context once its cluster has answered to it. With replace
// it takes what was not given from the one of that name.
func addContext(ctx context.Context, a *cli.App, added contexts.Context, pin string, replace bool) error {
	known, err := contexts.Read()
	if err != nil {
		return err
	}
	credentials := added.Token != "" || added.CA != "" || pin != ""
	if old, err := known.Find(added.Name); err == nil {
		if !replace {
			return fmt.Errorf("context %s already exists (to update it, run `gitswarm context add %[1]s --replace`)", added.Name)
		}
		added.Host, added.Token, added.CA = cmp.Or(added.Host, old.Host), cmp.Or(added.Token, old.Token), cmp.Or(added.CA, old.CA)
	}
	if added.Host == "" {
		return errors.New("context add: the address of a manager is required: ssh://USER@HOST or https://HOST[:2380]")
	}
	if cli.IsSSH(added.Host) {
		if credentials {
			return errors.New("context add: an ssh:// address uses your SSH login; omit --token-file, --ca-pin and --ca-file")
		}
		added.Token, added.CA = "", ""
	}
	if pin != "" {
		if added.CA, err = cli.FetchAuthority(ctx, added.Host, pin); err != nil {
			return err
		}
	}
	added.Host = cli.ResolveHost(ctx, added)
	client, err := cli.NewClient(a, added)
	if err != nil {
		return err
	}
	var version control.Version
	if err := client.Get(ctx, "/v1/version", nil, &version); err != nil {
		return err
	}
	if cli.IsSSH(added.Host) && isWorker(ctx, client) {
		return fmt.Errorf("context add: %s is a worker, which cannot manage the cluster; use the address of a manager", added.Host)
	}

	err = contexts.Update(func(known *contexts.File) error {
		known.Put(added)
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Stdout, "context %s: connected to %s → gitswarm context use %s\n", added.Name, added.Host, added.Name)
	return nil
}

// isWorker is false for a host that is in no cluster yet, so that `init` can be run through a context.
func isWorker(ctx context.Context, client *cli.Client) bool {
	failed, ok := errors.AsType[*failure.Failure](client.Get(ctx, "/v1/sources", nil, new(any)))
	return ok && failed.Code == control.CodeWorker
}

func contextListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List contexts", Example: "  gitswarm context ls", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			known, err := contexts.Read()
			if err != nil {
				return err
			}
			type shown struct { // a token is never shown
				Name    string `json:"name"`
				Host    string `json:"host"`
				Current bool   `json:"current"`
				Token   bool   `json:"token"`
				Pinned  bool   `json:"pinned"`
			}
			views := []shown{}
			for _, c := range known.Contexts {
				views = append(views, shown{c.Name, c.Host, c.Name == known.Current, c.Token != "", c.CA != ""})
			}
			return a.Show(views, func(bool) {
				list := a.Table("NAME", "IN USE", "HOST", "TOKEN", "CA")
				for _, v := range views {
					list.Add(v.Name, cli.Pick(v.Current, "yes", "-"), v.Host, cli.Pick(v.Token, "yes", "-"), cli.Pick(v.Pinned, "pinned", cli.Pick(cli.IsSSH(v.Host), "-", "system's")))
				}
				list.Write(a.Stdout)
			})
		},
	})
}

func contextUseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "use [NAME]", Short: "Switch to a context, or to the local daemon if no name is given", Args: cobra.MaximumNArgs(1),
		Example: "  gitswarm context use prod\n  gitswarm context use",
		RunE: func(_ *cobra.Command, args []string) error {
			return contexts.Update(func(known *contexts.File) error {
				known.Current = append(args, "")[0]
				if known.Current == "" {
					return nil
				}
				_, err := known.Find(known.Current)
				return err
			})
		},
	}
}

func contextRemoveCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm NAME", Short: "Delete a context and its token", Example: "  gitswarm context rm prod", Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return contexts.Update(func(known *contexts.File) error {
				if _, err := known.Find(args[0]); err != nil {
					return err
				}
				known.Contexts = slices.DeleteFunc(known.Contexts, func(c contexts.Context) bool { return c.Name == args[0] })
				if known.Current == args[0] {
					known.Current = ""
				}
				return nil
			})
		},
	}
}
