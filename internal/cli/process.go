package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli/internal/console"
	"github.com/gitswarm/gitswarm/manager/api/frames"
)

// ProcessFlags are the options of the commands that run a process in a container.
type ProcessFlags struct {
	Stdin, TTY bool
	User, Dir  string
	Env        []string

	noTTY bool
	given func(flag string) bool
}

// Add registers the flags.
func (f *ProcessFlags) Add(cmd *cobra.Command) {
	f.given = cmd.Flags().Changed
	cmd.Flags().BoolVarP(&f.Stdin, "interactive", "i", false, "attach standard input (enabled by default on a terminal, and by -T)")
	cmd.Flags().BoolVarP(&f.TTY, "tty", "t", false, "allocate a pseudo-TTY (enabled by default on a terminal)")
	cmd.Flags().BoolVarP(&f.noTTY, "no-tty", "T", false, "do not allocate a pseudo-TTY, and attach a pipe or file on standard input")
	cmd.Flags().StringVarP(&f.User, "user", "u", "", "user to run as inside the container")
	cmd.Flags().StringVarP(&f.Dir, "workdir", "w", "", "working directory inside the container")
	cmd.Flags().StringArrayVarP(&f.Env, "var", "e", nil, "set an environment variable, as NAME=VALUE")
}

// Streams returns whether the process gets a terminal and standard input, and the terminal's size.
func (f *ProcessFlags) Streams(a *App) (tty, stdin bool, rows, cols uint16) {
	interactive := IsTerminal(a.Stdin) && IsTerminal(a.Stdout)
	if tty = (f.TTY || interactive) && !f.noTTY; tty {
		rows, cols = console.Size(Raw(a.Stdout))
	}
	return tty, f.attachesStdin(a), rows, cols
}

// RunProcess has the daemon start a process, and connects standard input and output to it.
func RunProcess(ctx context.Context, a *App, client *Client, path string, request any, tty, stdin bool) error {
	conn, err := client.Upgrade(ctx, path, request)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return RelayProcess(ctx, a, frames.New(conn, conn), tty, stdin)
}

// RelayProcess connects standard input and output to a process until it exits.
func RelayProcess(ctx context.Context, a *App, process *frames.Frames, tty, stdin bool) error {
	in := a.Stdin
	if tty && !IsTerminal(in) {
		in = io.MultiReader(in, &ctrlD{})
	}
	raw := tty && IsTerminal(a.Stdin) && IsTerminal(a.Stdout)
	code, err := console.Console{In: in, Out: Raw(a.Stdout), Err: Raw(a.Stderr)}.Attach(ctx, process, raw, stdin)
	if err != nil {
		return &AttachError{Err: err}
	}
	if code != 0 {
		return &ExitError{Code: code}
	}
	return nil
}
