package cluster

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func sourceCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "source", Short: "Manage git repositories (sources)",
		Long: "Manage sources, the git repositories that the cluster deploys from. SOURCE is an ID, as listed by\n" +
			"`gitswarm source ls`. You can pass --env with the name of its environment instead.",
		Example: "  gitswarm source ls\n  gitswarm source add --repo https://example.com/team/more.git\n  gitswarm source sync --env staging",
	}
	cmd.AddCommand(sourceListCommand(a), sourceAddCommand(a), sourceSetCommand(a), sourceInspectCommand(a), sourceSyncCommand(a), sourceWebhookCommand(a),
		sourceRemoveCommand(a))
	return cmd
}

func sourceListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List sources", Example: "  gitswarm source ls -o wide", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			sources := []status.Source{}
			return a.List(cmd, "/v1/sources", &sources, func(wide bool) { writeSources(a, sources, wide) })
		},
	})
}

func writeSources(a *cli.App, sources []status.Source, wide bool) {
	named := slices.ContainsFunc(sources, func(s status.Source) bool { return s.Environment != "" })
	heads := []string{"SOURCE", "HEAD", "SEEN", "STACKS", "PROBLEM", "URL"}
	if wide {
		heads = append(heads, "BRANCH", "PATH", "ENVIRONMENT", "POLL", "APPROVED")
	} else if named {
		heads = append(heads, "ENVIRONMENT")
	}
	list := a.Table(heads...)
	for _, source := range sources {
		problem := source.Problem
		switch {
		case source.Suspended != "":
			problem = "suspended: " + source.Suspended
		case problem == "" && !source.Approved:
			problem = "the first deployment needs approval"
		}
		cells := []string{
			source.ID, cli.OrDash(cli.ShortRevision(source.Head)), cli.Ago(time.Now(), source.Seen), strconv.Itoa(len(source.Stacks)),
			cli.OrDash(cli.FirstLine([]byte(problem))), source.URL,
		}
		if wide {
			cells = append(cells, cli.OrDash(source.Branch), cli.OrDash(source.Path), cli.OrDash(source.Environment), cli.OrDash(source.Poll), strconv.FormatBool(source.Approved))
		} else if named {
			cells = append(cells, cli.OrDash(source.Environment))
		}
		list.Add(cells...)
	}
	list.Write(a.Stdout)
}

func sourceAddCommand(a *cli.App) *cobra.Command {
	var flags sourceFlags
	cmd := &cobra.Command{
		Use: "add [--repo URL]", Short: "Add a git repository or an environment to deploy",
		Long: "Add a git repository to deploy from. With --env and without --repo, deploy another environment of the\n" +
			"repository that the cluster already watches, with the same branch, path and credentials.",
		Example: "  gitswarm source add --env staging\n" +
			"  gitswarm source add --repo git@example.com:team/more.git --git-ssh-key deploy_key --known-hosts known_hosts",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.inherit(cmd, a); err != nil {
				return err
			}
			request, err := flags.prepare(cmd.Context(), a)
			if err != nil {
				return err
			}
			return addSource(cmd.Context(), a, flags, request, nil, false)
		},
	}
	flags.add(cmd)
	return a.ListFlags(cmd)
}

func sourceInspectCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "inspect SOURCE", Short: "Show a source's stacks, problems and skipped files", Args: cobra.ExactArgs(1),
		Example: "  gitswarm source inspect src-5c1d2e3f",
		RunE: func(cmd *cobra.Command, args []string) error {
			return sourceAnswer(a, cmd, http.MethodGet, "/v1/sources/"+url.PathEscape(args[0]))
		},
	})
}

func sourceSyncCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "sync SOURCE", Short: "Fetch a repository now and show the result", Args: cobra.ExactArgs(1),
		Example: "  gitswarm source sync src-5c1d2e3f",
		RunE: func(cmd *cobra.Command, args []string) error {
			return sourceAnswer(a, cmd, http.MethodPost, "/v1/sources/"+url.PathEscape(args[0])+"/sync")
		},
	})
}

func sourceAnswer(a *cli.App, cmd *cobra.Command, method, path string) error {
	var source status.Source
	if err := a.Call(cmd.Context(), method, path, nil, nil, "", &source); err != nil {
		return err
	}
	row := func(wide bool) { writeSources(a, []status.Source{source}, wide) }
	if method == http.MethodPost {
		return cmp.Or(a.Show(source, row), syncError(source))
	}
	a.Output = cmp.Or(a.Output, "yaml")
	return a.Show(source, row)
}

// syncError returns the problem of a source that was just fetched.
func syncError(source status.Source) error {
	if source.Problem != "" {
		return fmt.Errorf("sync source %s: %s", source.ID, source.Problem)
	}
	return nil
}
