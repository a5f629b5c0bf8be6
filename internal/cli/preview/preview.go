// Package preview implements `gitswarm preview`, which manages preview environments for pull
// requests.
package preview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm preview` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "preview", Short: "Manage preview environments for pull requests",
		Long: "Manage preview environments (review apps). A preview runs the stacks of a pull request alongside\n" +
			"production, on its own domains, until its time to live (TTL) expires.\n\n" +
			"If a preview receives no requests for a while, the cluster scales it to zero, which stops its containers\n" +
			"until the next request arrives.\n\n" +
			"You set the limits and permissions for previews under `previews:` in the repository's gitswarm.yaml.",
		Example: "  gitswarm preview apply --name pr-42 --ref refs/pull/42/head --wait\n  gitswarm preview ls\n  gitswarm preview rm pr-42",
	}
	cmd.AddCommand(applyCommand(a), listCommand(a), inspectCommand(a), shareCommand(a), extendCommand(a), resetCommand(a), removeCommand(a))
	return cmd
}

func applyCommand(a *cli.App) *cobra.Command {
	var request control.PreviewRequest
	var images, variables []string
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use: "apply --name NAME --ref REF", Short: "Create or update a preview environment", Args: cobra.NoArgs,
		Long: "Create a preview environment, or update it in place while keeping its URLs and password. The Compose\n" +
			"files are read from REF, which is a branch, a tag, the full name of another ref, or a commit hash.\n" +
			"Without --stack, the preview contains the stacks that REF changes or that --image concerns, and the\n" +
			"stacks that they depend on. A request for the same commit keeps the earlier images and variables.\n\n" +
			"The command prints the preview's URLs to standard output and its login credentials to standard error.\n\n" +
			"If the preview starts with data, --wait also waits for the data and for the rehearsal of the migration.\n" +
			"The exit code is 2 if either fails.\n\n" +
			"If a stack is rejected, nothing is changed and the exit code is 4. If REF changes no stack, there is\n" +
			"no preview afterwards and the exit code is 0. If the preview already has a later commit than the hash in\n" +
			"REF, it keeps that, and the exit code is 5.",
		Example: "  gitswarm preview apply --name pr-42 --ref 3f2c91ab04d7c1d4be5c8f1e0b7a9d2f6e4c3b21 --ttl 3d --wait\n" +
			"  gitswarm preview apply --name pr-42 --ref my/branch --stack shop --image web=ghcr.io/team/web:pr-42 --var COLOUR=blue",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.Name == "" || request.Ref == "" {
				return errors.New("preview apply: a name and a ref are required: --name pr-42 --ref BRANCH")
			}
			var err error
			if request.Images, err = parsePairs("--image", images); err != nil {
				return err
			}
			if request.Variables, err = parsePairs("--var", variables); err != nil {
				return err
			}
			return apply(cmd.Context(), a, request, wait)
		},
	}
	cmd.Flags().StringVar(&request.Name, "name", "", "name of the preview, such as pr-42")
	cmd.Flags().StringVar(&request.Ref, "ref", "", "branch, tag, other ref or commit to deploy")
	cmd.Flags().StringArrayVar(&request.Stacks, "stack", nil, "stack to deploy; can be repeated (default: the stacks that the ref changes)")
	cmd.Flags().StringArrayVar(&images, "image", nil, "override a service's image, as SERVICE=IMAGE or STACK/SERVICE=IMAGE")
	cmd.Flags().StringArrayVar(&variables, "var", nil, "set a variable for the Compose files, as NAME=VALUE")
	cmd.Flags().StringVar(&request.TTL, "ttl", "", "`duration` until the preview expires, such as 3d or 12h (default: the repository's maximum)")
	sourceFlag(cmd, &request.Source)
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

// parsePairs parses the NAME=VALUE arguments of a repeatable flag.
func parsePairs(flag string, args []string) (map[string]string, error) {
	all := map[string]string{}
	for _, text := range args {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid %s %s: use NAME=VALUE", flag, text)
		}
		all[name] = value
	}
	return all, nil
}

func sourceFlag(cmd *cobra.Command, source *string) {
	cmd.Flags().StringVar(source, "source", "", "source that the pull request belongs to (default: the only source)")
}

func apply(ctx context.Context, a *cli.App, request control.PreviewRequest, wait cli.WaitFlags) error {
	var preview control.Preview
	err := a.Post(ctx, "/v1/previews", request, &preview)
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		switch failed.Code {
		case control.CodeNotApplied:
			return &cli.ExitError{Code: status.CodeRefused, Err: err}
		case control.CodeSuperseded:
			return &cli.ExitError{Code: status.CodeSuperseded, Err: err}
		case control.CodeUnchanged: // not an error, because CI runs this for every pull request
			fmt.Fprintln(a.Stderr, "no preview is needed:", failed)
			return nil
		}
	}
	if err != nil {
		return err
	}
	err = a.Show(preview, func(bool) {
		for _, warning := range preview.Warnings {
			fmt.Fprintln(a.Stderr, "warning:", warning)
		}
		for _, url := range preview.URLs {
			fmt.Fprintln(a.Stdout, url)
		}
		printLogin(a.Stderr, preview)
	})
	if err != nil || !wait.Wait {
		return err
	}
	return awaitCommit(ctx, a, preview, wait.Timeout)
}

// printLogin tells how to reach a preview, apart from its URLs.
func printLogin(to io.Writer, preview control.Preview) {
	if len(preview.URLs) == 0 {
		fmt.Fprintln(to, "no service in the preview has a domain, so it is not reachable from outside; add x-gitswarm: {http: NAME} to a service")
	} else if preview.Password != "" {
		fmt.Fprintf(to, "log in as %s with password %s\n", preview.User, preview.Password)
	}
	fmt.Fprintf(to, "the preview expires at %s; to see its logs, run `gitswarm logs %s`\n", preview.Until.Format(time.RFC3339), preview.Stacks[0])
}

// state returns the result of the requested commit. An older manager reports only the containers' health.
func state(p control.Preview) string { return cmp.Or(string(p.State), string(p.Runtime)) }

// printProblem explains why a preview does not serve the requested commit. It prints nothing if it does.
func printProblem(to io.Writer, p control.Preview) {
	requested, serving := swarm.Revision(p.Revision), swarm.Revision(p.Serving)
	if p.State == previewenv.Failed {
		fmt.Fprintf(to, "%s: %s\n", p.Name, p.Why)
	}
	if serving != "" && serving.Commit() != requested.Commit() {
		fmt.Fprintf(to, "%s still serves %s\n", p.Name, serving.Short())
	}
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List previews", Example: "  gitswarm preview ls", Args: cobra.NoArgs,
		Long: "List previews. STATE is the result of the commit in REVISION: building, starting, healthy, idle, stopped\n" +
			"or failed. A line below the table tells if a preview has failed, or still serves an earlier commit.\n" +
			"Others tell if it is waiting for its data, and the result of its rehearsal.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			previews := []control.Preview{}
			return a.List(cmd, "/v1/previews", &previews, func(bool) {
				list := a.Table("NAME", "STATE", "REVISION", "EXPIRES IN", "STACKS", "ADDRESSES")
				for _, p := range previews {
					list.Add(p.Name, state(p), swarm.Revision(p.Revision).Short(), cli.TimeLeft(time.Until(p.Until)), strings.Join(p.Stacks, " "), strings.Join(p.URLs, " "))
				}
				list.Write(a.Stdout)
				for _, p := range previews {
					printProblem(a.Stdout, p)
					printDataBriefly(a.Stdout, p)
				}
			})
		},
	})
}

func inspectCommand(a *cli.App) *cobra.Command {
	var source string
	cmd := &cobra.Command{
		Use: "inspect NAME", Short: "Show a preview's state, URLs and password", Example: "  gitswarm preview inspect pr-42", Args: cobra.ExactArgs(1),
		Long: "Show a preview's state, URLs and password, the data that it started with, and the result of its rehearsal.\n" +
			"The command changes nothing, and does not start an idle preview.",
		RunE: func(cmd *cobra.Command, args []string) error {
			var p control.Preview
			if err := a.Get(cmd.Context(), "/v1/previews/"+url.PathEscape(args[0]), sourceQuery(source), &p); err != nil {
				return err
			}
			return a.Show(p, func(bool) {
				fmt.Fprintf(a.Stdout, "%s at %s: %s\n", p.Name, swarm.Revision(p.Revision).Short(), state(p))
				printProblem(a.Stdout, p)
				printData(a.Stdout, p)
				printRehearsal(a.Stdout, p.Rehearsal)
				for _, service := range slices.Sorted(maps.Keys(p.Images)) {
					fmt.Fprintf(a.Stdout, "%s has the image %s\n", service, p.Images[service])
				}
				for _, url := range p.URLs {
					fmt.Fprintln(a.Stdout, url)
				}
				printLogin(a.Stdout, p)
			})
		},
	}
	sourceFlag(cmd, &source)
	return a.ListFlags(cmd)
}

func sourceQuery(source string) url.Values {
	if source == "" {
		return nil
	}
	return url.Values{"source": {source}}
}

func removeCommand(a *cli.App) *cobra.Command {
	var source string
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Remove a preview, including its volumes", Example: "  gitswarm preview rm pr-42", Args: cobra.ExactArgs(1),
		Long: "Remove a preview and all of its resources, including volumes. The exit code is 0 even if the preview\n" +
			"does not exist, because it may already have expired.",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := callAndShow(a, cmd, http.MethodDelete, "/v1/previews/"+url.PathEscape(args[0]), url.Values{}, source)
			if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Code == control.CodeMissing {
				fmt.Fprintln(a.Stderr, "nothing to remove:", failed)
				return nil
			}
			return err
		},
	}
	sourceFlag(cmd, &source)
	return a.ListFlags(cmd)
}

func extendCommand(a *cli.App) *cobra.Command {
	var source, ttl string
	cmd := &cobra.Command{
		Use: "extend NAME", Short: "Extend a preview's TTL, counted from now", Example: "  gitswarm preview extend pr-42 --ttl 2d", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{}
			if ttl != "" {
				query.Set("ttl", ttl)
			}
			return callAndShow(a, cmd, http.MethodPost, "/v1/previews/"+url.PathEscape(args[0])+"/extend", query, source)
		},
	}
	cmd.Flags().StringVar(&ttl, "ttl", "", "`duration` from now until the preview expires, such as 3d or 12h (default: the repository's maximum)")
	sourceFlag(cmd, &source)
	return a.ListFlags(cmd)
}

// callAndShow sends a request for the given source and prints the result.
func callAndShow(a *cli.App, cmd *cobra.Command, method, path string, query url.Values, source string) error {
	if source != "" {
		query.Set("source", source)
	}
	return cli.CallAndShow(a, cmd, method, path, query)
}
