package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/console"
	"github.com/gitswarm/gitswarm/internal/control"
)

// exitTimeout is the exit code for a command killed by --timeout. It matches timeout(1).
const exitTimeout = 124

type runFlags struct {
	cli.ProcessFlags
	entrypoint string
	detach     bool
	timeout    time.Duration
}

func runCommand(a *cli.App) *cobra.Command {
	var flags runFlags
	cmd := &cobra.Command{
		Use:   "run STACK/SERVICE [-- COMMAND…]",
		Short: "Run a one-off command in a new container of a service",
		Long: "Run a one-off command, such as a database migration, in a new container of a service. The container uses\n" +
			"the service's image, networks, volumes, secrets and environment, and runs on the node that holds the\n" +
			"volumes. Unlike a replica, the container publishes no ports, receives no traffic and has no health\n" +
			"check.\n\n" +
			"gitswarm passes COMMAND to the container's entrypoint. If you omit COMMAND, the container runs the\n" +
			"service's own command, which is a way to trigger a cron job manually.\n\n" +
			"-e NAME without a value passes an uppercase variable of your shell.\n\n" +
			"The exit code is that of the command, and the container is removed when it exits. The container also\n" +
			"stops if you press Ctrl-C or lose the connection. With --detach, the command runs in the background\n" +
			"instead, and you can monitor it with `gitswarm ps`, `gitswarm logs` and `gitswarm events`.",
		Example: "  gitswarm run shop/web -- ./manage.py migrate\n  gitswarm run shop/db -- psql -h db -U postgres\n" +
			"  gitswarm run --entrypoint sh shop/web\n  gitswarm run -d --timeout 2h shop/web -- ./manage.py reindex",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			command := args[1:]
			if len(command) > 0 && command[0] == "--" {
				command = command[1:]
			}
			for i, name := range flags.Env {
				if value, set := os.LookupEnv(name); set {
					flags.Env[i] += "=" + value
				}
			}
			request := control.RunRequest{Service: args[0], Args: command, Env: flags.Env, User: flags.User, WorkingDir: flags.Dir}
			if cmd.Flags().Changed("entrypoint") {
				request.Entrypoint = []string{flags.entrypoint}
			}
			if flags.detach {
				return runDetached(cmd.Context(), a, request, flags)
			}
			return runAttached(cmd.Context(), a, request, flags)
		},
	}
	cmd.Flags().SetInterspersed(false)
	flags.Add(cmd)
	cmd.Flags().StringVar(&flags.entrypoint, "entrypoint", "", "override the entrypoint; \"\" clears it")
	cmd.Flags().BoolVarP(&flags.detach, "detach", "d", false, "run the command in the background and print its task ID")
	cmd.Flags().Bool("rm", false, "accepted for compatibility with Docker; the container is always removed")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 0, "stop the command after this duration and exit with code 124")
	return cmd
}

func runDetached(ctx context.Context, a *cli.App, request control.RunRequest, flags runFlags) error {
	if flags.Stdin || flags.TTY {
		return errors.New("--detach cannot be combined with --interactive or --tty")
	}
	if flags.timeout != 0 && flags.timeout < time.Second {
		return errors.New("--timeout must be at least 1s")
	}
	request.Seconds = int(flags.timeout / time.Second)
	if console.HasInput(a.Stdin) {
		fmt.Fprintln(a.Stderr, "warning: a detached command gets no standard input; replace --detach with -i to pass it")
	}
	var started control.RunStarted
	if err := a.Post(ctx, "/v1/runs", request, &started); err != nil {
		return err
	}
	fmt.Fprintln(a.Stdout, started.ID)
	return nil
}

func runAttached(ctx context.Context, a *cli.App, request control.RunRequest, flags runFlags) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	request.TTY, request.Stdin, request.Rows, request.Cols = flags.Streams(a)
	defer flags.WarnIfUnread(a, request.Stdin)()
	runCtx := ctx
	if flags.timeout > 0 {
		var cancel context.CancelFunc
		runCtx, cancel = context.WithTimeout(ctx, flags.timeout)
		defer cancel()
	}
	err = cli.RunProcess(runCtx, a, client, "/v1/run", request, request.TTY, request.Stdin)
	if ctx.Err() == nil && runCtx.Err() != nil {
		return &cli.ExitError{Code: exitTimeout, Err: fmt.Errorf("the command timed out after %s", flags.timeout)}
	}
	return err
}
