package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/frames"
)

func openCommand(a *cli.App) *cobra.Command {
	var flags cli.ProcessFlags
	cmd := &cobra.Command{
		Use: "open STACK/VOLUME [COPY] [-- COMMAND…]", Short: "Run a command on a backup, next to the running service",
		Long: "Load a copy of a volume's data into a second container of its service, and run a command there. COPY is an\n" +
			"ID from `gitswarm volume inspect`, by default the newest backup, or else the data that was set aside last.\n" +
			"With continuous backups, --at and --before select any moment, as in `gitswarm volume restore`.\n" +
			"The default command is the database's client, logged in, or else a shell.\n\n" +
			"The container has no network, routes or cron jobs. It is removed with all changes when the command ends.\n" +
			"The service, its volume and COPY are not touched. Progress goes to standard error. The streams and the\n" +
			"exit code are those of `gitswarm exec`.",
		Example: "  gitswarm volume open shop/data\n" +
			"  gitswarm volume open shop/data 20261221-031500 -- psql -U shop -c 'TABLE orders'\n" +
			"  gitswarm volume open shop/data --at 10m\n" +
			"  gitswarm volume open shop/uploads -- cat /uploads/logo.png > logo.png",
		Args: func(cmd *cobra.Command, args []string) error {
			if names, _ := splitAtDash(cmd, args); len(names) < 1 || len(names) > 2 {
				return errors.New("expected STACK/VOLUME, an optional COPY, and -- before a command")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			names, command := splitAtDash(cmd, args)
			request := control.OpenCopyRequest{Volume: names[0], Args: command, Env: flags.Env, User: flags.User, WorkingDir: flags.Dir}
			if request.PointSelector, err = pointOf(cmd, time.Now()); err != nil {
				return err
			}
			if len(names) > 1 {
				request.Copy = names[1]
			}
			if len(command) == 0 && !cmd.Flags().Changed("interactive") { // a client or shell is useless without input
				flags.Stdin = true
			}
			request.TTY, request.Stdin, request.Rows, request.Cols = flags.Streams(a)
			defer flags.WarnIfUnread(a, request.Stdin)()
			return openCopy(cmd.Context(), a, request)
		},
	}
	flags.Add(cmd)
	addPointFlags(cmd)
	return cmd
}

func splitAtDash(cmd *cobra.Command, args []string) (before, after []string) {
	if at := cmd.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}

func openCopy(ctx context.Context, a *cli.App, request control.OpenCopyRequest) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	conn, err := client.Upgrade(ctx, "/v1/volumes/open", request)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	process := frames.New(conn, conn)
	// The terminal is left alone until the command starts, so that Ctrl-C interrupts a long load.
	for {
		frame, err := process.Read()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, io.EOF):
			return errors.New("the connection closed before the copy was open; see `gitswarm status`, and try again")
		case err != nil:
			return err
		case frame.EOF:
			return cli.RelayProcess(ctx, a, process, request.TTY, request.Stdin)
		}
		fmt.Fprintf(a.Stderr, "%s", frame.Stderr)
	}
}
