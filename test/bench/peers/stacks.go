package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

// stacksPart is the name of this benchmark. It runs alone, on three nodes and without a peer.
const stacksPart = "stacks"

// manyStacks compares a commit of many one-container stacks with one stack of as many replicas. Both
// keep the default monitor period, and each stack has its default network.
func manyStacks(ctx context.Context, out io.Writer, o options) (err error) {
	s := &stage{out: out, o: o}
	defer func() { err = errors.Join(err, s.clear()) }()
	if s.ours, err = s.addGitswarm(ctx, o.binary, managers); err != nil {
		return err
	}
	s.cluster = s.ours.cluster
	s.ours.every = 10 * glance // a look at hundreds of containers takes CPU time from the cluster
	if err := s.ours.form(ctx); err != nil {
		return err
	}
	if err := s.ours.whole(ctx, s.cluster.Hosts[0]); err != nil {
		return err
	}
	_, remove, err := s.deployStacks(ctx, 1, managers) // every node pulls the image
	if err != nil {
		return err
	}

	var many, one stats.Samples
	turns := []struct {
		stacks, replicas int
		samples          *stats.Samples
	}{{1, o.stacks, &one}, {o.stacks, 1, &many}}
	for round := range o.rounds {
		for i := range turns {
			turn := turns[(round+i)%len(turns)]
			if err := remove(); err != nil {
				return fmt.Errorf("scale to zero: %w%s", err, s.lastWords())
			}
			note("%d stacks of %d replicas, round %d of %d", turn.stacks, turn.replicas, round+1, o.rounds)
			var took time.Duration
			if took, remove, err = s.deployStacks(ctx, turn.stacks, turn.replicas); err != nil {
				return fmt.Errorf("deploy %d stacks: %w%s", turn.stacks, err, s.lastWords())
			}
			turn.samples.Add(took)
		}
	}
	fmt.Fprintf(out, "%d rounds, %d cores; medians (min–max)\n\n", o.rounds, runtime.NumCPU())
	fmt.Fprintln(out, stats.Row("what", "one stack each", "all in one stack", "ratio", "goal"))
	fmt.Fprintln(out, "|---|---|---|---|---|")
	s.pair(fmt.Sprintf("one commit → %d containers running on %d nodes", o.stacks, managers), many, one, "≤ 1.5×")
	s.footer()
	return nil
}

// deployStacks pushes new stacks. It returns how long it took until all their containers ran, and a
// function that scales them to zero.
func (s *stage) deployStacks(ctx context.Context, stacks, replicas int) (time.Duration, func() error, error) {
	repo, prefix := s.ours.side.(*gitswarm).repo, s.name()
	networks := ""
	if replicas > 1 { // a default subnet has only 254 addresses
		networks = fmt.Sprintf("networks: {default: {ipam: {config: [{subnet: 10.%d.0.0/16}]}}}\n", 128+s.names)
	}
	deploy := func(replicas int) (time.Duration, error) {
		files := make(map[string]string, stacks)
		for i := range stacks {
			files[fmt.Sprintf("%s-%d/compose.yaml", prefix, i)] = fmt.Sprintf(`services:
  app:
    image: %s/app:v1
    stop_grace_period: 2s
    environment: [%s1, APP_SLOW_START=24h]
    deploy: {replicas: %d}
%s`, s.cluster.Registry, versionEnv, replicas, networks)
		}
		if err := repo.Write(files); err != nil {
			return 0, err
		}
		commit, err := repo.Commit("change " + prefix)
		if err != nil {
			return 0, err
		}
		began, done := begun(ctx, func(ctx context.Context) error {
			if err := repo.Send(); err != nil {
				return err
			}
			// This also makes the leader fetch the commit now.
			_, err := lab.Typed(ctx)(s.cluster.Hosts[0], "status", "--wait", "--revision", commit, "--timeout", "170s")
			return err
		})
		over, err := s.ours.untilRun(ctx, stacks*replicas, "1")
		return over.Sub(began), errors.Join(err, <-done)
	}
	took, err := deploy(replicas)
	return took, func() error {
		_, err := deploy(0)
		return err
	}, err
}
