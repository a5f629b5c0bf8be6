package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/logtext"
	"github.com/gitswarm/gitswarm/internal/cli/internal/timeflag"
	"github.com/gitswarm/gitswarm/internal/logcursor"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

type logFlags struct {
	follow, timestamps, noPrefix, access, build bool
	since, until, grep, revision                string
	tail                                        int
}

func logsCommand(a *cli.App) *cobra.Command {
	var flags logFlags
	cmd := &cobra.Command{
		Use:   "logs TASK | STACK[/SERVICE[.SLOT]]…",
		Short: "Show container logs, HTTP access logs or build logs",
		Long: "Show the container logs of all replicas in time order, including those of containers, services and\n" +
			"stacks that were removed. You can name several targets. If lines are gone or on a node that is down,\n" +
			"the command warns on stderr. With -f, it also follows replicas that start later, and continues when\n" +
			"a node returns, the daemon restarts or the leader changes.\n\n" +
			"--since and --until take a duration (10m, 1d) or a time (today, yesterday, 15:04, \"2026-01-31 15:04\").\n" +
			"--grep searches on the nodes; start it with (?i) to ignore case.\n\n" +
			"With --access, the command shows the reverse proxy's HTTP access logs from all nodes instead, for a\n" +
			"stack or a service. If you name neither, it shows all requests, including those that match no route.\n\n" +
			"With --build, the command shows the output of the image builds for the stack's newest commit, or for\n" +
			"--revision. With -f, it follows them until they end.",
		Example: "  gitswarm logs -f shop/web\n  gitswarm logs shop/web.2 --tail 50\n" +
			"  gitswarm logs shop --since 10m\n  gitswarm logs shop --since yesterday --until today\n" +
			"  gitswarm logs shop/web shop/db --since 1d --until 1h --grep 'timeout|refused'\n" +
			"  gitswarm logs blog/web --revision 77aa102\n  gitswarm logs --access -f shop",
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.access || len(args) > 1 && !flags.build {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			since, until, err := timeflag.ParseRange(flags.since, flags.until, time.Now())
			if err != nil {
				return err
			}
			if time.Until(since) > time.Minute {
				fmt.Fprintf(a.Stderr, "warning: --since %s is in the future; check the time zone\n", since.Format(time.RFC3339))
			}
			return printLogs(cmd.Context(), a, args, flags, since, until)
		},
	}
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "follow log output")
	cmd.Flags().BoolVarP(&flags.timestamps, "timestamps", "t", false, "show timestamps")
	cmd.Flags().BoolVar(&flags.noPrefix, "no-prefix", false, "do not prefix lines with the replica name")
	cmd.Flags().StringVar(&flags.since, "since", "", "only show lines since this long ago (1d) or since this time (15:04)")
	cmd.Flags().StringVar(&flags.until, "until", "", "only show lines until this long ago or until this time")
	cmd.MarkFlagsMutuallyExclusive("follow", "until")
	cmd.Flags().StringVar(&flags.grep, "grep", "", "only show lines that match this regular expression (RE2)")
	cmd.Flags().IntVarP(&flags.tail, "tail", "n", -1, "number of lines to show from the end of each replica's log (with --access: per service and node, before --until and --grep); -1 shows all")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "only show the replicas or builds of this commit")
	cmd.Flags().BoolVar(&flags.access, "access", false, "show HTTP access logs instead of container logs")
	cmd.MarkFlagsMutuallyExclusive("access", "revision")
	cmd.Flags().BoolVar(&flags.build, "build", false, "show build logs instead of container logs")
	for _, other := range []string{"access", "since", "until", "grep", "tail", "timestamps"} {
		cmd.MarkFlagsMutuallyExclusive("build", other)
	}
	return a.ListFlags(cmd)
}

// printLogs prints lines until there are no more. While it follows, it resumes after a restart of the
// daemon or a change of the leader.
func printLogs(ctx context.Context, a *cli.App, targets []string, flags logFlags, since, until time.Time) (err error) {
	client, err := a.Client()
	if err != nil {
		return err
	}
	target := strings.Join(targets, ",")
	stack, _, _ := strings.Cut(target, "/")
	printer := &logtext.Printer{
		Out: cli.Raw(a.Stdout), Err: cli.Raw(a.Stderr), Colour: a.Paint.Code, JSON: a.Output == "json", Times: flags.timestamps, NoPrefix: flags.noPrefix,
		Cursor: logcursor.NewStream(since, flags.tail, time.Now()),
		Stacks: target == "" || slices.ContainsFunc(targets, func(each string) bool { return !strings.HasPrefix(each+"/", stack+"/") }),
	}
	defer func() { err = cmp.Or(err, printer.Flush()) }()
	for heard := false; ; heard = true {
		err := client.Stream(ctx, "/v1/logs", logQuery(target, flags, since, until), printer.Print)
		if cannotSearch(err) {
			err = searchLocally(ctx, client, targets, flags, since, until, printer.Print)
		}
		ended := err == nil || errors.Is(err, cli.ErrStreamEnded)
		unavailable := errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err)
		lost := ended || heard && unavailable
		switch {
		case ctx.Err() != nil:
			return nil
		case !flags.follow || flags.build || !lost:
			return err
		}
		since, flags.tail = printer.Cursor.Resume(), -1
		if err := sleep.For(ctx, cli.ReconnectInterval); err != nil {
			return nil
		}
	}
}

func logQuery(target string, flags logFlags, since, until time.Time) url.Values {
	query := url.Values{
		"target": {target}, "follow": {strconv.FormatBool(flags.follow)}, "tail": {strconv.Itoa(flags.tail)},
	}
	if !since.IsZero() {
		query.Set("since", since.UTC().Format(time.RFC3339Nano))
	}
	if !until.IsZero() {
		query.Set("until", until.UTC().Format(time.RFC3339Nano))
	}
	if flags.grep != "" || strings.Contains(target, ",") { // an older leader rejects grep, but would misread the list
		query.Set("grep", flags.grep)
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
