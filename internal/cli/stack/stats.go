package stack

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// statsEvery is how far apart two samples are: CPU use is what lies between.
const statsEvery = time.Second

func statsCommand(a *cli.App) *cobra.Command {
	var once bool
	var past historyFlags
	cmd := &cobra.Command{
		Use:   "stats [STACK[/SERVICE[.SLOT]]]",
		Short: "Show the resource usage of containers, live or over the last 30 days",
		Long: "Show the CPU, memory, network and disk I/O usage of running replicas. On a terminal the output refreshes\n" +
			"continuously; otherwise it is printed once. With -o json, CPU usage is in seconds since the replica\n" +
			"started.\n\n" +
			"With --since, show the past instead: memory, CPU, requests, errors and latency, with restarts, OOM kills\n" +
			"and the changes with which something got worse. Without a target, list the services that used most.\n" +
			"If --since names a change of the stack, compare the time before it with the time after it.\n" +
			"-o wide lists all services and changes.",
		Example: "  gitswarm stats shop\n  gitswarm stats --no-stream\n  gitswarm stats shop/web --since 7d\n" +
			"  gitswarm stats --node m1 --since 22:00 --until 06:00\n  gitswarm stats shop --since c-17",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			target := append(args, "")[0]
			if past != (historyFlags{}) {
				return printUsageHistory(cmd.Context(), a, target, past)
			}
			return printStats(cmd.Context(), a, target, once || !cli.IsTerminal(a.Stdout) || a.Output != "")
		},
	}
	cmd.Flags().BoolVar(&once, "no-stream", false, "print once and exit")
	cmd.Flags().StringVar(&past.since, "since", "", "show the usage since this long ago (7d), this time (15:04) or this change (c-17)")
	cmd.Flags().StringVar(&past.until, "until", "", "with --since: end this long ago or at this time")
	cmd.Flags().StringVar(&past.node, "node", "", "with --since: show this node and the services that ran on it")
	return a.ListFlags(cmd)
}

func printStats(ctx context.Context, a *cli.App, target string, once bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	query := url.Values{}
	if target != "" {
		query.Set("target", target)
	}
	before := []control.Usage{}
	if err := client.Get(ctx, "/v1/stats", query, &before); err != nil {
		return err
	}
	if a.Output == "json" || a.Output == "yaml" {
		return a.Encode(before, a.Output)
	}

	for {
		if err := sleep.For(ctx, statsEvery); err != nil {
			return nil
		}
		var now []control.Usage
		if err := client.Get(ctx, "/v1/stats", query, &now); err != nil {
			return err
		}
		if !once {
			fmt.Fprint(cli.Raw(a.Stdout), "\x1b[H\x1b[2J")
		}
		writeStats(a, before, now)
		if once {
			return nil
		}
		before = now
	}
}

func writeStats(a *cli.App, before, now []control.Usage) {
	earlier := map[string]control.Usage{}
	for _, usage := range before {
		earlier[usage.Task] = usage
	}
	list := a.Table("TASK", "NODE", "CPU", "MEMORY", "LIMIT", "PIDS", "NET IN", "NET OUT", "DISK IN", "DISK OUT")
	for _, usage := range now {
		cpu := "-"
		if old, ok := earlier[usage.Task]; ok && usage.At.After(old.At) {
			cpu = fmt.Sprintf("%.1f%%", 100*(usage.CPUSeconds-old.CPUSeconds)/usage.At.Sub(old.At).Seconds())
		}
		limit := "-"
		if usage.MemoryLimit > 0 {
			limit = bytesize.Text(usage.MemoryLimit)
		}
		list.Add(usage.Task, cli.OrDash(usage.Node), cpu, bytesize.Text(usage.Memory), limit, fmt.Sprint(usage.Pids),
			bytesize.Text(usage.Received), bytesize.Text(usage.Sent), bytesize.Text(usage.Read), bytesize.Text(usage.Written))
	}
	list.Write(a.Stdout)
	if len(now) == 0 {
		fmt.Fprintln(a.Stdout, "no replicas are running → gitswarm ps --all")
	}
}
