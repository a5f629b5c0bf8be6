// Command buildload measures the latency of a service while a build on its node exhausts memory,
// disk or CPU, or hangs. Each build is paired with two equally long periods without one: in the
// first the node is idle, and in the second a bare loop keeps one CPU busy.
//
// It checks that each build fails at its limit and that no request fails, but judges no figure. It
// needs root. Its temporary directory must be on a disk, not in memory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	// warmup keeps a service's first connections out of the first round.
	warmup = 3 * time.Second

	// cooldown keeps the aftermath of a build out of the period that it is compared with. A virtual
	// machine can stall seconds later, when it returns the build's memory to its host.
	cooldown = 8 * time.Second
)

type scenario struct{ name, step, timeout, limit string }

var scenarios = []scenario{
	{"leaks memory", `awk 'BEGIN { s = "x"; for (i = 0; i < 12; i++) s = s s; while (1) a[n++] = s n }'`, "1m", "--build-memory"},
	{"exhausts memory", "dd if=/dev/zero of=/dev/null bs=1500M count=1", "1m", "--build-memory"},
	{"fills its disk", "dd if=/dev/zero of=/big bs=1M count=2000", "1m", "--build-disk"},
	{"spins on all CPUs", "for i in $(seq $((4 * $(nproc)))); do while :; do :; done & done; wait", "10s", "--build-timeout"},
	{"hangs", "sleep 600", "10s", "--build-timeout"},
}

func main() {
	rounds := flag.Int("rounds", 3, "number of builds of each kind")
	binary := flag.String("binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	only := flag.String("only", "", "measure only the builds whose description contains this text")
	service := flag.String("workload", "", "measure only the services whose description contains this text")
	flag.Parse()
	workloads = slices.DeleteFunc(workloads, func(w workload) bool { return !strings.Contains(w.name, *service) })
	scenarios = slices.DeleteFunc(scenarios, func(c scenario) bool { return !strings.Contains(c.name, *only) })
	narrator.Main("buildload", func(ctx context.Context, out io.Writer) error { return run(ctx, out, *rounds, *binary) })
}

func run(ctx context.Context, out io.Writer, rounds int, binary string) (err error) {
	if len(scenarios) == 0 || len(workloads) == 0 {
		return errors.New("-only or -workload matches nothing")
	}
	l, err := lab.NewWithBinary(ctx, io.Discard, binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if err := l.InstallBuilder(ctx); err != nil {
		return err
	}
	cluster, err := l.NewCluster(1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	s := &site{Cluster: cluster, host: cluster.Hosts[0]}
	if err := s.start(ctx); err != nil {
		return err
	}

	fmt.Fprintf(out, "%d rounds, %d cores, load %s at the start; medians (min–max)\n", rounds, runtime.NumCPU(), stats.Load())
	for _, w := range workloads {
		fmt.Fprintf(out, "\n%s, %d requests per second:\n\n", w.name, time.Second/w.interval)
		fmt.Fprintln(out, stats.Row("the build", "requests", "p99 with it", "with a bare loop", "with neither",
			"cost of the build", "cost of the loop", "build / loop (target: at most 1.2)"))
		fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|")
		if _, err := s.measure(ctx, w, func() error { return sleep.For(ctx, warmup) }); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
		for _, c := range scenarios {
			if err := compare(ctx, out, s, w, c, rounds); err != nil {
				return fmt.Errorf("measure a build that %s: %w", c.name, err)
			}
		}
	}
	return nil
}

// compare prints one row. A cost is a p99 divided by that of the idle node in the same round.
func compare(ctx context.Context, out io.Writer, s *site, w workload, c scenario, rounds int) error {
	var withBuild, withLoop, without stats.Samples
	requests := 0
	for range rounds {
		commit, err := s.startBuild(ctx, c, w.buildDisk)
		if err != nil {
			return err
		}
		start := time.Now()
		loaded, err := s.measure(ctx, w, func() error { return s.awaitSandbox(ctx, false) })
		took := time.Since(start)
		if err := errors.Join(err, s.expectFailure(ctx, commit, c.limit), sleep.For(ctx, cooldown)); err != nil {
			return err
		}
		quiet, err := s.measure(ctx, w, func() error { return sleep.For(ctx, took) })
		if err != nil {
			return err
		}
		looping, err := s.measure(ctx, w, func() error { return bareLoop(ctx, took) })
		if err != nil {
			return err
		}
		withBuild, withLoop, without = append(withBuild, p99(loaded)), append(withLoop, p99(looping)), append(without, p99(quiet))
		requests += len(loaded)
	}
	buildCost, loopCost := withBuild.Over(without), withLoop.Over(without)
	fmt.Fprintln(out, stats.Row(c.name, fmt.Sprint(requests), withBuild.Text("ms"), withLoop.Text("ms"), without.Text("ms"),
		buildCost.Text("×"), loopCost.Text("×"), buildCost.Over(loopCost).Text("×")))
	return nil
}

// bareLoop keeps the last CPU busy at the lowest priority, which shows what the machine itself adds.
func bareLoop(ctx context.Context, duration time.Duration) error {
	period, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	loop := exec.CommandContext(period, "chrt", "--idle", "0",
		"taskset", "-c", fmt.Sprint(runtime.NumCPU()-1), "sh", "-c", "while :; do :; done")
	if err := loop.Run(); period.Err() == nil {
		return fmt.Errorf("the bare loop ended early: %w", err)
	}
	return ctx.Err()
}

func p99(latencies stats.Samples) float64 {
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100]
}
