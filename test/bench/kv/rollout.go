package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// writerHeadStart lets the writer use up its burst, so that the rollout sees the sustained limit.
const writerHeadStart = time.Second

// compareRollouts measures a rolling update with and without another stack's writes. The update has no
// monitoring period, which would hide a slowdown.
func (s *site) compareRollouts(ctx context.Context, out io.Writer, rounds int) error {
	version := 0
	rollOut := func() (float64, error) {
		version++
		took, err := s.deploy(ctx, "shop", fmt.Sprintf(
			"services:\n  web: {image: '%s/app:v1', environment: {N: '%d'}, deploy: {replicas: 6, update_config: {monitor: 0s}}}\n", s.Registry, version))
		return took.Seconds(), err
	}
	_, err := rollOut() // creates the stack
	warmUp, warmUpErr := rollOut()
	if err := errors.Join(err, warmUpErr); err != nil {
		return err
	}
	writerDuration := writerHeadStart + time.Duration(2*warmUp*float64(time.Second))
	var rates stats.Samples
	with, without, err := paired(rounds, func(writing bool) (float64, error) {
		written, node := make(chan error, 1), len(rates)%nodes
		go func() {
			if !writing {
				written <- nil
				return
			}
			rate, err := s.inContainer(ctx, node, "write", "8", writerDuration.String())
			rates = append(rates, rate)
			written <- err
		}()
		if err := sleep.For(ctx, writerHeadStart); err != nil {
			return 0, err
		}
		seconds, err := rollOut()
		if writing && seconds > (writerDuration-writerHeadStart).Seconds() {
			err = errors.Join(err, fmt.Errorf("the rollout took %.1f s and outlasted the writer", seconds))
		}
		return seconds, errors.Join(err, <-written)
	})
	if err != nil {
		return err
	}
	what := fmt.Sprintf("rollout of 6 replicas beside a stack at its limit (%s writes/s with its burst); without it", stats.Short(rates.Median()))
	fmt.Fprintln(out, stats.Row(what, with.Text("s"), without.Text("s"), stats.Ratio(with, without), "< 1.1"))
	return nil
}
