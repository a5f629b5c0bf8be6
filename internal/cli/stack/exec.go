package stack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/console"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/frames"
)

type execFlags struct {
	stdin, tty, noTTY bool
	given             func(flag string) bool
	user, dir         string
	env               []string
}

func execCommand(a *cli.App) *cobra.Command {
	var flags execFlags
	cmd := &cobra.Command{
		Use:   "exec STACK/SERVICE[.SLOT] -- COMMAND…",
		Short: "Run a command in a running container",
		Long: "Run a command in a running container of a service. gitswarm picks a healthy replica unless you select\n" +
			"one with SLOT. On a terminal, the session is interactive. To pass a pipe or file to the command, use -i\n" +
			"or -T; without them, standard input is left unread, with a warning.\n\n" +
			"The exit code is that of the command, 127 if the command is not found, or 126 if it cannot be executed.\n" +
			"If the command leaves background processes behind, gitswarm terminates them one second after the command\n" +
			"exits.",
		Example: "  gitswarm exec shop/web -- sh\n  gitswarm exec shop/db.1 -- psql -U postgres\n" +
			"  gitswarm exec -i shop/db -- psql < dump.sql",
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			command := args[1:]
			if command[0] == "--" {
				command = command[1:]
			}
			if len(command) == 0 {
				return errors.New("a command is required: gitswarm exec STACK/SERVICE -- COMMAND")
			}
			err := runInReplica(cmd.Context(), a, args[0], command, flags)
			exit, _ := errors.AsType[*cli.ExitError](err)
			if exit != nil && exit.Code == 127 && args[1] != "--" && len(command) > 1 && !strings.Contains(args[0], "/") {
				fmt.Fprintf(a.Stderr, "if %s is a service, write %s/%s\n", args[1], args[0], args[1])
			}
			return err
		},
	}
	cmd.Flags().SetInterspersed(false)
	flags.add(cmd)
	return cmd
}

func (f *execFlags) add(cmd *cobra.Command) {
	f.given = cmd.Flags().Changed
	cmd.Flags().BoolVarP(&f.stdin, "interactive", "i", false, "attach standard input (enabled by default on a terminal, and by -T)")
	cmd.Flags().BoolVarP(&f.tty, "tty", "t", false, "allocate a pseudo-TTY (enabled by default on a terminal)")
	cmd.Flags().BoolVarP(&f.noTTY, "no-tty", "T", false, "do not allocate a pseudo-TTY, and attach a pipe or file on standard input")
	cmd.Flags().StringVarP(&f.user, "user", "u", "", "user to run as inside the container")
	cmd.Flags().StringVarP(&f.dir, "workdir", "w", "", "working directory inside the container")
	cmd.Flags().StringArrayVarP(&f.env, "var", "e", nil, "set an environment variable, as NAME=VALUE")
}

func runInReplica(ctx context.Context, a *cli.App, target string, command []string, flags execFlags) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	for _, name := range flags.env {
		// Passing the value, as run does, would break scripts that unset a variable this way.
		if _, set := os.LookupEnv(name); set {
			fmt.Fprintf(a.Stderr, "warning: -e %s does not pass your shell's value; to pass it, write -e %[1]s=\"$%[1]s\"\n", name)
		}
	}
	interactive := cli.IsTerminal(a.Stdin) && cli.IsTerminal(a.Stdout)
	request := control.ExecRequest{
		Target: target, Args: command, Env: flags.env, User: flags.user, WorkingDir: flags.dir,
		TTY: (flags.tty || interactive) && !flags.noTTY, Stdin: flags.attachesStdin(a),
	}
	if request.TTY {
		request.Rows, request.Cols = console.Size(a.Stdout)
	}
	defer flags.warnIfUnread(a, request.Stdin)()
	return converse(ctx, a, client, "/v1/exec", request, request.TTY, request.Stdin)
}

// converse has the daemon start a process, and connects standard input and output to it.
func converse(ctx context.Context, a *cli.App, client *cli.Client, path string, request any, tty, stdin bool) error {
	conn, err := client.Upgrade(ctx, path, request)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	in := a.Stdin
	if tty && !cli.IsTerminal(in) {
		in = io.MultiReader(in, &ctrlD{})
	}
	raw := tty && cli.IsTerminal(a.Stdin) && cli.IsTerminal(a.Stdout)
	code, err := console.Console{In: in, Out: a.Stdout, Err: a.Stderr}.Attach(ctx, frames.New(conn, conn), raw, stdin)
	if err != nil {
		return &cli.AttachError{Err: err}
	}
	if code != 0 {
		return &cli.ExitError{Code: code}
	}
	return nil
}
