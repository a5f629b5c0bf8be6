package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func execCommand(a *cli.App) *cobra.Command {
	var flags cli.ProcessFlags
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
	flags.Add(cmd)
	return cmd
}

func runInReplica(ctx context.Context, a *cli.App, target string, command []string, flags cli.ProcessFlags) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	for _, name := range flags.Env {
		// Passing the value, as run does, would break scripts that unset a variable this way.
		if _, set := os.LookupEnv(name); set {
			fmt.Fprintf(a.Stderr, "warning: -e %s does not pass your shell's value; to pass it, write -e %[1]s=\"$%[1]s\"\n", name)
		}
	}
	request := control.ExecRequest{Target: target, Args: command, Env: flags.Env, User: flags.User, WorkingDir: flags.Dir}
	request.TTY, request.Stdin, request.Rows, request.Cols = flags.Streams(a)
	defer flags.WarnIfUnread(a, request.Stdin)()
	return cli.RunProcess(ctx, a, client, "/v1/exec", request, request.TTY, request.Stdin)
}
