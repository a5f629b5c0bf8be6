package stack

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
)

const stopPollInterval = 250 * time.Millisecond

func stopCommand(a *cli.App) *cobra.Command {
	wait := cli.WaitFlags{IgnoreBuilds: true}
	cmd := &cobra.Command{
		Use:   "stop STACK",
		Short: "Stop a stack's containers and keep its data",
		Long: "Stop all containers of a stack, in reverse depends_on order, until you run `gitswarm start`. The stack\n" +
			"keeps its volumes, logs, ports, domains and replica counts.\n\n" +
			"While it is stopped, new commits wait, cron jobs and scheduled dumps do not run, its routes respond\n" +
			"with 503, and its missing replicas raise no alert. A scheduled file backup runs once more.",
		Example: "  gitswarm stop shop --wait",
		Args:    wholeStack("0"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.ActOnStack(cmd.Context(), a, args[0], "stop", nothing{}, cli.WaitFlags{}); err != nil || !wait.Wait {
				return err
			}
			return awaitStopped(cmd.Context(), a, args[0], wait.Timeout)
		},
	}
	wait.Add(cmd)
	cmd.Flags().Lookup("wait").Usage = "wait until the containers have exited"
	return a.ListFlags(cmd)
}

func startCommand(a *cli.App) *cobra.Command {
	wait := cli.WaitFlags{IgnoreBuilds: true}
	cmd := &cobra.Command{
		Use:   "start STACK",
		Short: "Start a stopped stack",
		Long: "Start the containers of a stack that was stopped with `gitswarm stop`, in depends_on order. If a commit\n" +
			"changed the stack in the meantime, it is deployed now, and rolled back if it fails.",
		Example: "  gitswarm start shop --wait",
		Args:    wholeStack("1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ActOnStack(cmd.Context(), a, args[0], "start", nothing{}, wait)
		},
	}
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

// wholeStack accepts one stack. For a service, it suggests scaling to the given number of replicas.
func wholeStack(replicas string) cobra.PositionalArgs {
	return cobra.MatchAll(cobra.ExactArgs(1), func(cmd *cobra.Command, args []string) error {
		if strings.Contains(args[0], "/") {
			return fmt.Errorf("%s applies to a whole stack; for one service, run `gitswarm scale %s=%s`", cmd.Name(), args[0], replicas)
		}
		return nil
	})
}

func awaitStopped(ctx context.Context, a *cli.App, name string, timeout time.Duration) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	for began := time.Now(); ; {
		var stack status.Stack
		err := cli.RetryDuringOutage(ctx, func() error { return client.Get(ctx, "/v1/stacks/"+url.PathEscape(name), nil, &stack) })
		switch {
		case err != nil:
			return err
		case stack.Stopped == nil:
			return fmt.Errorf("%s was started again; run `gitswarm events` to see by whom", name)
		case stack.Stopped.Stopping == 0:
			for _, node := range stack.Stopped.Unreachable {
				fmt.Fprintf(a.Stderr, "%s %s is down, so its containers may run until it reconnects → gitswarm node inspect %[2]s\n",
					a.Paint.Yellow("warning:"), node)
			}
			return a.ShowDone(control.Done{Text: name + " is stopped", Stacks: []string{name}})
		case timeout > 0 && time.Since(began) > timeout:
			left := cli.Plural(stack.Stopped.Stopping, "container")
			return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("timed out with %s still running; see `gitswarm ps %s`", left, name)}
		}
		if err := sleep.For(ctx, stopPollInterval); err != nil {
			return err
		}
	}
}
