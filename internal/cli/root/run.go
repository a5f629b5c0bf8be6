package root

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/names"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

// Run builds the command tree, executes it and returns the exit code. SIGINT and SIGTERM cancel the
// command's context.
func Run(build func(*cli.App) *cobra.Command) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	app := cli.New()
	app.Interrupt = ctx.Done()
	stdout := &checkedWriter{w: cli.Raw(app.Stdout)}
	if !cli.IsTerminal(app.Stdout) { // commands recognize a terminal by its *os.File
		app.Stdout = app.Escaping(stdout)
	}

	root := build(app)
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], cobra.ShellCompRequestCmd) {
		names.AddCompletion(app, root)
	}
	err := execute(ctx, root, os.Args[1:])
	switch {
	case app.InputInterrupted():
		err = context.Canceled
	case err == nil:
		err = stdout.Err()
	}
	return ExitCode(ctx, app, err)
}

// ExitCode prints err, if any, and returns the exit code for it.
func ExitCode(ctx context.Context, a *cli.App, err error) int {
	if err == nil {
		return 0
	}
	code := 1
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Code == control.CodeNotApproved {
		code = status.CodeHeld
	}
	var exit *cli.ExitError
	if errors.As(err, &exit) {
		code = exit.Code
		if exit.Err == nil {
			return code
		}
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return 130 // 128 + SIGINT, by shell convention
	}
	fmt.Fprintln(a.Stderr, a.Paint.Red("gitswarm:"), err)
	return code
}
