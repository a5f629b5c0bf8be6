package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

const (
	fewStacks = 10
	rounds    = 5
	repeats   = 20 // of a command in a round, because the kernel counts a daemon's CPU time in steps of 10 ms
)

// manyStacks measures commands in two clusters in turn.
func manyStacks(ctx context.Context, l *lab.Lab, out io.Writer, count int) error {
	return withSite(ctx, l, func(few *site) error {
		return withSite(ctx, l, func(many *site) error {
			if err := errors.Join(few.deployStacks(ctx, fewStacks), many.deployStacks(ctx, count)); err != nil {
				return err
			}
			fmt.Fprintf(out, "\n| CPU time of the daemon | %d stacks | %d stacks | ratio | goal |\n|---|---|---|---|---|\n", count, fewStacks)
			for _, command := range []string{"plan change", "status app-1"} {
				var ofMany, ofFew stats.Samples
				for range rounds {
					if err := errors.Join(few.measure(ctx, &ofFew, command), many.measure(ctx, &ofMany, command)); err != nil {
						return err
					}
				}
				fmt.Fprintln(out, stats.Row(command, ofMany.Text("ms"), ofFew.Text("ms"), stats.Ratio(ofMany, ofFew), "≤ 2×"))
			}
			return nil
		})
	})
}

// deployStacks deploys stacks, and pushes the branch "change" with another line in one of them.
func (s *site) deployStacks(ctx context.Context, count int) error {
	files := make(map[string]string)
	for i := range count {
		files[fmt.Sprintf("app-%d/compose.yaml", i)] = s.stack(0)
	}
	if err := s.repo.Write(files); err != nil {
		return err
	}
	if _, err := s.repo.Push("add stacks"); err != nil {
		return err
	}
	if _, err := s.repo.Propose("change", "change a line", map[string]string{"app-1/compose.yaml": s.stack(1)}); err != nil {
		return err
	}
	return s.follow(ctx)
}

// measure adds the mean CPU time that the daemon spends on a command to samples.
func (s *site) measure(ctx context.Context, samples *stats.Samples, command string) error {
	harness.AwaitIdle()
	before, err := s.daemonTime()
	if err != nil {
		return err
	}
	for range repeats {
		if err := s.run(ctx, strings.Fields(command)...); err != nil {
			return err
		}
	}
	after, err := s.daemonTime()
	samples.Add((after - before) / repeats)
	return err
}

// daemonTime returns the CPU time of the daemon, and of its children that have ended; see proc_pid_stat(5).
func (s *site) daemonTime() (total time.Duration, err error) {
	fields, err := s.procFields("stat", ") ")
	if err != nil {
		return 0, err
	}
	for _, field := range fields[11:15] {
		ticks, err := strconv.Atoi(field)
		if err != nil {
			return 0, err
		}
		total += time.Duration(ticks) * 10 * time.Millisecond
	}
	return total, nil
}
