package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli/root"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/testutil/released"
	"github.com/gitswarm/gitswarm/manager/api"
)

// TestReleasedCommandsStay checks backward compatibility with the commands, argument counts,
// flags and exit codes listed in api/commands.txt.
func TestReleasedCommandsStay(t *testing.T) {
	command := rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
	command.InitDefaultCompletionCmd() // cobra adds it only when it runs a command
	lines := describeCommand(command)
	lines = append(lines, exitCodes(t)...)
	slices.Sort(lines)
	released.Check(t, "commands.txt", lines, nil, *update)
}

// describeCommand returns the api/commands.txt lines for a command and its subcommands. Hidden
// ones count too: scripts pass `up -d`, and clients of earlier releases run `dial-stdio` over SSH.
func describeCommand(command *cobra.Command) (lines []string) {
	path := command.CommandPath()
	for _, name := range append([]string{command.Name()}, command.Aliases...) {
		lines = append(lines, strings.TrimSuffix(path, command.Name())+name)
	}
	for n := range 4 {
		if command.Runnable() && (command.Args == nil || command.Args(command, make([]string, n)) == nil) {
			lines = append(lines, fmt.Sprintf("%s with %d arguments", path, n))
		}
	}
	command.LocalFlags().VisitAll(func(f *pflag.Flag) {
		kind := strings.TrimSuffix(f.Value.Type(), "Array") // making a flag repeatable is a compatible change
		if f.Shorthand != "" {
			lines = append(lines, path+" takes -"+f.Shorthand+" "+kind)
		}
		if f.Annotations[cobra.BashCompOneRequiredFlag] != nil {
			kind += released.Required
		}
		lines = append(lines, path+" takes --"+f.Name+" "+kind)
	})
	for _, child := range command.Commands() {
		lines = append(lines, describeCommand(child)...)
	}
	return lines
}

// exitCodes returns a line for each exit code that scripts can rely on.
func exitCodes(t *testing.T) (lines []string) {
	add := func(when string, code int) {
		lines = append(lines, fmt.Sprintf("exit code %d: %s", code, when))
	}
	a := &cli.App{Stdout: io.Discard, Stderr: io.Discard}
	interrupted, stop := context.WithCancel(t.Context())
	stop()
	add("done", root.ExitCode(t.Context(), a, nil))
	add("failed", root.ExitCode(t.Context(), a, errors.New("x")))
	add("interrupted", root.ExitCode(interrupted, a, context.Canceled))

	add("--wait: healthy", api.CodeHealthy)
	add("--wait: wrong usage, or no daemon answers", api.CodeError)
	add("--wait: failed, rolled back, or down for good", api.CodeFailed)
	add("--wait: timed out", api.CodeTimeout)
	add("--wait: refused", api.CodeRefused)
	add("--wait: replaced by a newer commit", api.CodeSuperseded)
	add("--wait: waits for a person", api.CodeHeld)

	add("plan --exit-code: no changes", planExitCode(t, `{}`))
	add("plan --exit-code: changes", planExitCode(t, `{"changes":1}`))
	add("plan --exit-code: an error", planExitCode(t, `no JSON`))
	return lines
}

// planExitCode returns the exit code of `gitswarm plan --exit-code` for the given daemon response.
func planExitCode(t *testing.T, response string) int {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, response)
	})}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()

	a := &cli.App{Stdout: io.Discard, Stderr: io.Discard}
	cmd := rootCommand(a)
	cmd.SetArgs([]string{"plan", "--exit-code", "--host", "unix://" + socket})
	return root.ExitCode(t.Context(), a, cmd.ExecuteContext(t.Context()))
}

// TestReleasedConfigurationStays checks backward compatibility with the configuration keys listed in
// api/daemon-configuration.txt.
func TestReleasedConfigurationStays(t *testing.T) {
	lines := describeKeys("", reflect.TypeFor[fileConfig]())
	slices.Sort(lines)
	released.Check(t, "daemon-configuration.txt", lines, nil, *update)
}

func describeKeys(prefix string, typ reflect.Type) (lines []string) {
	switch typ.Kind() {
	case reflect.Slice:
		return describeKeys(prefix+"[]", typ.Elem())
	case reflect.Map:
		return describeKeys(prefix+".NAME", typ.Elem())
	case reflect.Struct:
		for field := range typ.Fields() {
			if key := field.Tag.Get("yaml"); key != "" {
				lines = append(lines, describeKeys(strings.TrimPrefix(prefix+"."+key, "."), field.Type)...)
			}
		}
		return lines
	}
	return []string{prefix + " " + typ.Kind().String()}
}
