package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

func scaleCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "scale STACK/SERVICE=REPLICAS…",
		Short: "Scale services until a commit changes them",
		Long: "Set the number of replicas of one or more services. This number overrides the Compose file until a\n" +
			"commit changes the service. --wait waits for these services, whatever the state of the others.\n\n" +
			"New replicas share the service's volumes, on their node. A database is not scaled to a second server\n" +
			"on the same files. If new replicas would start empty, or the files of removed ones would no longer be\n" +
			"served, the command prompts for confirmation. Without a terminal, it then needs --yes.",
		Example: "  gitswarm scale shop/web=5\n" +
			"  gitswarm scale shop/web=5 shop/worker=2 --wait",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, replicas, err := scaleOf(args)
			if err != nil {
				return err
			}
			if err := confirmScale(cmd.Context(), a, stack, replicas, yes); err != nil {
				return err
			}
			return cli.ActOnStack(cmd.Context(), a, stack, "scale", map[string]any{"replicas": replicas}, wait, slices.Sorted(maps.Keys(replicas))...)
		},
	}
	wait.Add(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	return a.ListFlags(cmd)
}

// confirmScale prints the warnings of a dry run, which need confirmation.
func confirmScale(ctx context.Context, a *cli.App, stack string, replicas map[string]int, yes bool) error {
	if slices.Max(slices.Collect(maps.Values(replicas))) == 0 {
		return nil
	}
	var tried control.Done
	err := a.Post(ctx, "/v1/stacks/"+url.PathEscape(stack)+"/scale", map[string]any{"replicas": replicas, "dry_run": true}, &tried)
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Status == http.StatusUnprocessableEntity {
		return nil // an older daemon rejects dry_run as an unknown field; an invalid request is rejected again
	}
	if err != nil {
		return err
	}
	for _, warning := range tried.Warnings {
		fmt.Fprintln(a.Stderr, a.Paint.Yellow("warning:"), warning)
	}
	switch {
	case len(tried.Warnings) == 0 || yes:
	case !a.Interactive():
		return fmt.Errorf("%s was not scaled, because there is no terminal to ask for confirmation; pass --yes", stack)
	case !a.Confirm("Scale anyway?"):
		return fmt.Errorf("%s was not scaled", stack)
	}
	return nil
}

// scaleOf reads "shop/web=5 shop/worker=2".
func scaleOf(args []string) (string, map[string]int, error) {
	var targets []string
	replicas := map[string]int{}
	for _, arg := range args {
		target, number, ok := strings.Cut(arg, "=")
		_, service, hasService := strings.Cut(target, "/")
		n, err := strconv.Atoi(number)
		if !ok || !hasService || err != nil || n < 0 {
			return "", nil, fmt.Errorf("invalid argument %q: use STACK/SERVICE=REPLICAS", arg)
		}
		targets = append(targets, target)
		replicas[service] = n
	}
	stack, _, err := splitTargets(targets)
	return stack, replicas, err
}
