package stack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/duration"
	"github.com/gitswarm/gitswarm/internal/logtext"
	"github.com/gitswarm/gitswarm/internal/sleep"
)

type logFlags struct {
	follow, timestamps, noPrefix, access, build bool
	since, revision                             string
	tail                                        int
}

func logsCommand(a *cli.App) *cobra.Command {
	var flags logFlags
	cmd := &cobra.Command{
		Use:   "logs STACK[/SERVICE[.SLOT]] | TASK",
		Short: "Show container logs, HTTP access logs or build logs",
		Long: "Show the container logs of all replicas, including stopped ones, merged by time. With -f, the command\n" +
			"also follows replicas that start later, and reconnects if the daemon restarts. You can name several\n" +
			"services of one stack.\n\n" +
			"With --access, the command shows the reverse proxy's HTTP access logs from all nodes instead, for a\n" +
			"stack or a service. If you name neither, it shows all requests, including those that match no route.\n\n" +
			"With --build, the command shows the output of the image builds for the stack's newest commit, or for\n" +
			"--revision. With -f, it follows them until they end.",
		Example: "  gitswarm logs -f shop/web\n  gitswarm logs shop/web.2 --tail 50\n" +
			"  gitswarm logs shop --since 10m\n  gitswarm logs blog/web --revision 77aa102\n  gitswarm logs --access -f shop",
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.access {
				return cobra.MaximumNArgs(1)(cmd, args)
			}
			if _, services, err := splitTargets(args); err == nil && len(services) > 1 && !flags.build {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		ValidArgsFunction: a.CompleteTargets,
		RunE: func(cmd *cobra.Command, args []string) error {
			since, err := sinceOf(flags.since, time.Now())
			if err != nil {
				return err
			}
			return printLogs(cmd.Context(), a, args, flags, since)
		},
	}
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "follow log output")
	cmd.Flags().BoolVarP(&flags.timestamps, "timestamps", "t", false, "show timestamps")
	cmd.Flags().BoolVar(&flags.noPrefix, "no-prefix", false, "do not prefix lines with the replica name")
	cmd.Flags().StringVar(&flags.since, "since", "", "only show logs since a relative time (10m) or an RFC 3339 timestamp")
	cmd.Flags().IntVarP(&flags.tail, "tail", "n", -1, "number of lines to show from the end of each replica's log (with --access: per service and node); -1 shows all")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "only show the replicas or builds of this commit")
	cmd.Flags().BoolVar(&flags.access, "access", false, "show HTTP access logs instead of container logs")
	cmd.MarkFlagsMutuallyExclusive("access", "revision")
	cmd.Flags().BoolVar(&flags.build, "build", false, "show build logs instead of container logs")
	for _, other := range []string{"access", "since", "tail", "timestamps"} {
		cmd.MarkFlagsMutuallyExclusive("build", other)
	}
	return a.ListFlags(cmd)
}

// sinceOf reads a span or a time.
func sinceOf(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if span, err := duration.Parse(text, 0); err == nil {
		return now.Add(-span), nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return at, fmt.Errorf("invalid --since %q: use a duration or a timestamp, such as 10m, 2h30m or 2026-01-31T15:04:05Z", text)
	}
	return at, nil
}

// printLogs prints lines until there are no more. While it follows, it comes back
// after the daemon does, with the lines after the last one that it printed.
func printLogs(ctx context.Context, a *cli.App, targets []string, flags logFlags, since time.Time) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	target := strings.Join(targets, "")
	printer := &logtext.Printer{
		Out: a.Stdout, Err: a.Stderr, Colour: a.Paint.Code, JSON: a.Output == "json", Times: flags.timestamps, NoPrefix: flags.noPrefix, Stacks: target == "",
	}
	emit := printer.Print
	if len(targets) > 1 { // the API takes one target, so they are picked from the stack's logs
		for _, each := range targets {
			if err := client.Stream(ctx, "/v1/logs", logQuery(each, logFlags{}, time.Time{}), func([]byte) error { return nil }); err != nil {
				return err // no such service
			}
		}
		target, _, _ = strings.Cut(targets[0], "/")
		emit = onlyFrom(targets, emit)
	}
	for heard := false; ; heard = true {
		err := client.Stream(ctx, "/v1/logs", logQuery(target, flags, since), emit)
		lost := err == nil || errors.Is(err, cli.ErrStreamEnded) || errors.Is(err, cli.ErrUnreachable) && heard
		switch {
		case ctx.Err() != nil:
			return nil
		case !flags.follow || flags.build || !lost:
			return err
		}
		since, flags.tail = printer.Last(since), -1
		if err := sleep.For(ctx, cli.ReconnectInterval); err != nil {
			return nil
		}
	}
}

// onlyFrom passes on the log lines of the given services, replicas or tasks.
func onlyFrom(targets []string, emit func([]byte) error) func([]byte) error {
	return func(data []byte) error {
		var line control.LogLine
		if err := json.Unmarshal(data, &line); err != nil {
			return fmt.Errorf("read log line: %w", err)
		}
		if line.Task != "" && !slices.ContainsFunc(targets, func(target string) bool { return strings.HasPrefix(line.Task+".", target+".") }) {
			return nil
		}
		return emit(data)
	}
}

func logQuery(target string, flags logFlags, since time.Time) url.Values {
	query := url.Values{
		"target": {target}, "follow": {strconv.FormatBool(flags.follow)}, "tail": {strconv.Itoa(flags.tail)},
	}
	if !since.IsZero() {
		query.Set("since", since.UTC().Format(time.RFC3339Nano))
	}
	if flags.access {
		query.Set("access", "true")
	}
	if flags.build {
		query.Set("build", "true")
	}
	if flags.revision != "" {
		query.Set("revision", flags.revision)
	}
	return query
}
