package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
)

// starts measures from `git push` to all replicas running, beside pulling and
// starting as many containers. The largest deployment is also compared with the bare runtime.
func (s *stage) starts(ctx context.Context) error {
	g, err := s.gitswarm(ctx)
	if err != nil {
		return err
	}
	floor, err := newBare(ctx, s.lab)
	if err != nil {
		return err
	}
	const most = 100
	for _, n := range []int{1, 10, 50, most} {
		var ours, theirs, floors, pushes samples
		for round := range s.o.rounds {
			note("start %d, round %d of %d", n, round+1, s.o.rounds)
			tag, err := s.image()
			if err != nil {
				return err
			}
			turns := []func() error{
				func() error { return s.startOurs(ctx, g, n, tag, &ours, &pushes) },
				func() error { return s.startTheirs(ctx, n, tag, &theirs) },
			}
			if n == most {
				turns = append(turns, func() error { return startBare(ctx, floor, n, &floors) })
			}
			if err := alternate(round, turns); err != nil {
				return err
			}
		}
		s.pair(fmt.Sprintf("`git push` → %d running", n), ours, theirs, "≤ 1.3×")
		s.row("of which `git push` itself", pushes.Text("ms"), "", "", "")
		if n == most {
			s.pair(fmt.Sprintf("the same %d, compared with an overlay mount and `%s run`", n, filepath.Base(floor.runner)), ours, floors, "≤ 3×")
		}
	}
	return nil
}

// alternate lets another side begin in each round.
func alternate(round int, turns []func() error) error {
	for i := range turns {
		if err := turns[(round+i)%len(turns)](); err != nil {
			return err
		}
		harness.AwaitIdle()
	}
	return nil
}

func (s *stage) startOurs(ctx context.Context, g *side, n int, tag string, ours, pushes *samples) error {
	if err := g.rested(ctx); err != nil {
		return err
	}
	name := "stack-" + tag
	pushed := make(chan error, 1)
	began, err := g.pushing(name, stack(s.lab.Registry, tag, n, ""), pushes, pushed)
	if err != nil {
		return err
	}
	over, err := g.untilCount(ctx, n)
	if err != nil {
		return err
	}
	ours.Add(over.Sub(began))
	if err := <-pushed; err != nil {
		return err
	}
	return g.empty(ctx, name, tag)
}

func (s *stage) startTheirs(ctx context.Context, n int, tag string, theirs *samples) error {
	started := make(chan error, 1)
	began := time.Now()
	go func() {
		spec, err := s.direct.spec(ctx, tag)
		if err == nil {
			err = s.direct.start(ctx, spec, n)
		}
		started <- err
	}()
	over, err := s.direct.untilCount(ctx, n)
	if err != nil {
		return err
	}
	theirs.Add(over.Sub(began))
	if err := <-started; err != nil {
		return err
	}
	return s.direct.removeAll(ctx)
}

func startBare(ctx context.Context, b *bare, n int, floors *samples) (err error) {
	defer func() { err = errors.Join(err, b.removeAll()) }()
	began := time.Now()
	if err := b.start(n); err != nil {
		return err
	}
	over, err := b.untilCount(ctx, n)
	if err != nil {
		return err
	}
	floors.Add(over.Sub(began))
	return nil
}
