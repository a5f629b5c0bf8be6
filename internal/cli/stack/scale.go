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
			"gitswarm does not replicate volumes. If you scale up a service that is the single writer of a volume,\n" +
			"the command therefore warns that the new replicas start with an empty volume. If you scale down,\n" +
			"it warns of data in anonymous volumes that is deleted. On a terminal, it also prompts for confirmation.",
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

// confirmScale prints the warnings of a dry run, and asks for confirmation on a terminal.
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
	if len(tried.Warnings) > 0 && !yes && a.Interactive() && !a.Confirm("Scale anyway?") {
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
