// Package cli provides what all gitswarm commands share: the API client, output formatting (-o),
// prompts, and waiting for rollouts. It defines no commands.
//
// Each command group is a subpackage, such as internal/cli/volume, that receives an App and needs
// nothing else from the rest of the CLI.
package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// App holds the I/O streams and global flags that all commands share.
type App struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Paint          Palette
	Host           string // if empty, the context's host or the local daemon is used
	Context        string
	Output         string
	Environment    string          // if set, lists and streams are limited to this environment
	Interrupt      <-chan struct{} // optional; closed on Ctrl-C, which ends a read from Stdin
	interrupted    bool            // a read from Stdin was interrupted
	yamlWritten    bool            // the next YAML document needs a separator
	pinNoted       bool            // the warning about an outdated GITSWARM_CA_PIN was printed

	// Dial, if set, replaces the connection to a daemon's Unix socket.
	Dial func(context.Context) (net.Conn, error)

	// ExplainName, if set, improves the error of an action on one of the command's arguments.
	ExplainName func(name string, err error) error
}

// Quiet returns an App for the same daemon whose requests print no warnings.
func (a *App) Quiet() *App {
	return &App{Stdout: io.Discard, Stderr: io.Discard, Host: a.Host, Context: a.Context, Dial: a.Dial}
}

// New returns an App that uses the standard streams of the process.
func New() *App {
	a := &App{Stdin: os.Stdin}
	a.Stdout, a.Stderr = a.Escaping(os.Stdout), a.Escaping(os.Stderr)
	// One palette colors both streams, so neither may be redirected.
	a.Paint = Palette(IsTerminal(os.Stdout) && IsTerminal(os.Stderr) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb")
	return a
}

// IsTerminal reports whether stream is a terminal.
func IsTerminal(stream any) bool {
	if w, writes := stream.(io.Writer); writes {
		stream = Raw(w)
	}
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// ListFlags adds the -o flag with the json, yaml and wide formats to cmd.
func (a *App) ListFlags(cmd *cobra.Command) *cobra.Command {
	return a.OutputFlag(cmd, "json", "yaml", "wide")
}

// OutputFlag adds an -o flag that accepts the given formats. Plain text is always the default.
func (a *App) OutputFlag(cmd *cobra.Command, formats ...string) *cobra.Command {
	last := len(formats) - 1
	known := strings.Join(formats[:last], ", ") + " or " + formats[last]
	cmd.Flags().StringVarP(&a.Output, "output", "o", "", "output format: "+known)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.Output != "" && !slices.Contains(formats, a.Output) {
			return fmt.Errorf("unknown output format %q: use %s", a.Output, known)
		}
		return run(cmd, args)
	}
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// ExitError makes the process exit with Code. If Err is nil, no error message is printed.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// An AttachError occurred after `exec` or `run` had connected to a running container.
type AttachError struct{ Err error }

func (e *AttachError) Error() string { return e.Err.Error() }

func (e *AttachError) Unwrap() error { return e.Err }

// DefaultConfigFile is the path of the daemon's configuration file.
const DefaultConfigFile = "/etc/gitswarm/daemon.yaml"
