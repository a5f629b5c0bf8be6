package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	perStack   = 10  // services
	replicas   = 5   // of the one that changes
	eachTurn   = 5   // changes, before the others go or come
	atOnce     = 500 // services that are pushed where thousands of agents share the cores with what renders them
	versionEnv = "BENCH_VERSION"
)

// changes measures one changed service among few others and among many, in
// turn.
func (s *stage) changes(ctx context.Context) error {
	var few, many stats.Samples
	for range s.o.rounds {
		if _, err := s.populate(ctx, s.o.few); err != nil {
			return err
		}
		if err := s.turn(ctx, &few); err != nil {
			return err
		}
		if _, err := s.populate(ctx, s.o.many); err != nil {
			return err
		}
		if err := s.turn(ctx, &many); err != nil {
			return err
		}
	}
	s.row(fmt.Sprintf("change 1 of %d services: `git push` → its %d tasks running", s.o.few, replicas), few.Text("ms"), "")
	s.row(fmt.Sprintf("change 1 of %d services: same measurement", s.o.many), many.Text("ms"), fmt.Sprintf("same as with %d", s.o.few))
	s.row("ratio of medians, many to few", fmt.Sprintf("%.2f×", many.Median()/few.Median()), "1×")
	return s.whileOthersGo(ctx)
}

// whileOthersGo measures one changed service while a commit takes all but few
// stacks away.
func (s *stage) whileOthersGo(ctx context.Context) error {
	began, err := s.push(ctx, s.o.few)
	if err != nil {
		return err
	}
	note("removing %d services", s.o.many-s.o.few)
	var took stats.Samples
	for range eachTurn {
		one, err := s.change(ctx)
		if err != nil {
			return err
		}
		note("change took %s", one)
		took.Add(one)
	}
	if err := s.untilStacks(ctx, s.o.few/perStack); err != nil {
		return err
	}
	s.row(fmt.Sprintf("change 1 service while removing %d stacks: same measurement", (s.o.many-s.o.few)/perStack), took.Text("ms"), "at most 2 s more")
	s.row("time to remove those stacks", fmt.Sprintf("%.1f s", time.Since(began).Seconds()), "")
	return nil
}

// populate makes the cluster run so many services, and returns how long that
// took from the push on.
func (s *stage) populate(ctx context.Context, services int) (time.Duration, error) {
	began, err := s.push(ctx, services)
	if err != nil {
		return 0, err
	}
	return time.Since(began), s.untilStacks(ctx, services/perStack)
}

// push makes the repository have so many services, waits until the commit is
// healthy, and returns when it was pushed.
func (s *stage) push(ctx context.Context, services int) (began time.Time, err error) {
	note("%d services", services)
	files := make(map[string]string)
	for i := range s.o.many / perStack {
		files[stackFile(i)] = ""
		if i < services/perStack {
			files[stackFile(i)] = s.compose(i)
		}
	}
	if err := s.repo.Write(files); err != nil {
		return began, err
	}
	commit, err := s.repo.Commit(fmt.Sprintf("have %d services", services))
	if err != nil {
		return began, err
	}
	began = time.Now()
	if err := s.repo.Send(); err != nil {
		return began, err
	}
	return began, s.settled(ctx, commit)
}

// untilStacks waits until there are exactly so many stacks: those that the
// commit took away go after it is called healthy.
func (s *stage) untilStacks(ctx context.Context, stacks int) error {
	first := fmt.Sprintf("%d/%d stacks healthy ", stacks, stacks)
	for deadline := time.Now().Add(patience); ; {
		text, _ := s.cluster.Hosts[0].Run(ctx, "status")
		if strings.HasPrefix(text, first) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("wait for %d stacks: timed out after %s: %.100s", stacks, patience, text)
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// settled waits until the commit is rolled out, and lets it take stacks away.
func (s *stage) settled(ctx context.Context, commit string) error {
	const awaitsApproval = 6
	h := s.cluster.Hosts[0]
	wait := []string{"status", "--wait", "--revision", commit, "--timeout", patience.String()}
	text, exit := h.Run(ctx, wait...)
	if exit == awaitsApproval {
		if _, err := lab.Typed(ctx)(h, "approve", regexp.MustCompile(`\bp-[0-9a-f]{8,}`).FindString(text)); err != nil {
			return err
		}
		text, exit = h.Run(ctx, wait...)
	}
	if exit != 0 {
		return fmt.Errorf("gitswarm status --wait exited %d: %s", exit, text)
	}
	return nil
}

func stackFile(i int) string { return fmt.Sprintf("s%04d/compose.yaml", i) }

// compose is a stack of ten services on a network of their own. The first one
// of the first stack is the one that changes.
func (s *stage) compose(stack int) string {
	var text strings.Builder
	text.WriteString("services:\n")
	for i := range perStack {
		count, version := 1, ""
		if stack == 0 && i == 0 {
			count, version = replicas, fmt.Sprintf("v%d", s.version)
		}
		fmt.Fprintf(&text, `  a%d:
    image: %s/app:v1
    environment: {%s: %q}
    stop_grace_period: 1s
    deploy:
      replicas: %d
      placement: {constraints: [node.role == worker]}
      update_config: {parallelism: 0, monitor: 0s}
`, i, s.cluster.Registry, versionEnv, version, count)
	}
	return text.String()
}

// turn changes the service a few times.
func (s *stage) turn(ctx context.Context, took *stats.Samples) error {
	for range eachTurn {
		if err := sleep.For(ctx, time.Second); err != nil { // what the last one left behind
			return err
		}
		one, err := s.change(ctx)
		if err != nil {
			return err
		}
		note("change took %s", one)
		took.Add(one)
	}
	return nil
}

// change measures from the push of a new version until all its tasks run.
func (s *stage) change(ctx context.Context) (time.Duration, error) {
	s.version++
	if err := s.repo.Write(map[string]string{stackFile(0): s.compose(0)}); err != nil {
		return 0, err
	}
	commit, err := s.repo.Commit("change one service")
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err := s.repo.Send(); err != nil {
		return 0, err
	}
	last, err := s.untilRan(ctx, fmt.Sprintf("v%d", s.version))
	if err != nil {
		return 0, err
	}
	return last.Sub(began), s.settled(ctx, commit)
}

// untilRan waits until all tasks of the version run, and returns since when.
func (s *stage) untilRan(ctx context.Context, version string) (last time.Time, err error) {
	var unread error
	count := 0
	err = lab.Poll(ctx, patience, "the updated tasks are running", func() bool {
		var ran []time.Time
		ran, unread = s.said.ran(version)
		for _, at := range ran {
			count++
			if at.After(last) {
				last = at
			}
		}
		return count >= replicas || unread != nil
	})
	return last, errors.Join(err, unread)
}

// steady measures what the managers use while nothing changes.
func (s *stage) steady(ctx context.Context) error {
	var deployed time.Duration
	for services := atOnce; services < s.o.many+atOnce; services += atOnce {
		took, err := s.populate(ctx, min(services, s.o.many))
		if err != nil {
			return err
		}
		deployed += took
	}
	s.row(fmt.Sprintf("deploy %d services, %d per `git push`, until all are running", s.o.many, atOnce), fmt.Sprintf("%.1f s", deployed.Seconds()), "")
	if err := sleep.For(ctx, 10*time.Second); err != nil { // until what was deployed is history
		return err
	}
	note("measuring steady state for %s", s.o.steady)
	began := time.Now()
	before, sent, err := s.used()
	if err != nil {
		return err
	}
	if err := sleep.For(ctx, s.o.steady); err != nil {
		return err
	}
	took := time.Since(began)
	after, sentAfter, err := s.used()
	if err != nil {
		return err
	}
	leader := s.cluster.Leader(ctx)
	for i, h := range s.cluster.Hosts[:managers] {
		name, goal := "manager "+h.Name, ""
		if h == leader {
			name, goal = "leader", "< 1 core, < 2 GB"
		}
		s.row(fmt.Sprintf("%s, steady state for %s", name, s.o.steady),
			fmt.Sprintf("%.2f cores, RSS %.0f MB (peak %.0f)", (after[i].cpu-before[i].cpu).Seconds()/took.Seconds(), after[i].rss, after[i].most), goal)
	}
	moved := sentAfter.since(sent)
	s.row("traffic between agents and managers, both directions", fmt.Sprintf("%.2f MB/s, %.0f packets/s", moved.bytes/1e6/took.Seconds(), moved.packets/took.Seconds()), "")
	return s.judge(ctx, began)
}

func (s *stage) used() (each []usage, sent traffic, err error) {
	for _, h := range s.cluster.Hosts[:managers] {
		u, err := usageOf(h)
		if err != nil {
			return nil, sent, err
		}
		each = append(each, u)
	}
	sent, err = trafficOf(s.crowd.PID())
	return each, sent, err
}

// judge fails if a node was called down since then, or is now.
func (s *stage) judge(ctx context.Context, since time.Time) error {
	nodes, err := s.cluster.Hosts[0].Nodes(ctx)
	if err != nil {
		return err
	}
	var fell []error
	for name, node := range nodes {
		if node.State != "ready" || node.Since.After(since) {
			fell = append(fell, fmt.Errorf("%s is %s since %s", name, node.State, node.Since))
		}
	}
	s.row("nodes marked down during the measurement", fmt.Sprint(len(fell)), "0")
	return errors.Join(fell[:min(len(fell), 10)]...)
}
