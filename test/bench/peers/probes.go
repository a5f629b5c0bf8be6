package main

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	probedReplicas = 50
	probeInterval  = 5 * time.Second
	probeWindow    = 4 * probeInterval
)

// probes measures the CPU time of the whole machine for one health check, including the command and its request.
func (s *stage) probes(ctx context.Context) error {
	busy := func() (time.Duration, error) {
		before := harness.BusyTime()
		err := sleep.For(ctx, probeWindow)
		return harness.BusyTime() - before, err
	}
	ours, theirs, err := s.rounds("health checks", func(w *watched) (time.Duration, error) {
		idle, err := busy()
		if err != nil {
			return 0, err
		}
		load := workload{name: s.name(), replicas: probedReplicas, version: "1", overlay: true, probed: true}
		return w.with(ctx, load, func() (time.Duration, error) {
			if err := sleep.For(ctx, 2*probeInterval); err != nil { // the first checks are over
				return 0, err
			}
			probed, err := busy()
			return (probed - idle) / (probedReplicas * (probeWindow / probeInterval)), err
		})
	})
	if err == nil {
		s.pair(fmt.Sprintf("CPU per health check, %d replicas every %s", probedReplicas, probeInterval), ours, theirs, "≤ 0.35×")
	}
	return err
}
