package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

const (
	machines = 5
	managers = 3
	patience = 3 * time.Minute // how long anything may take
)

// A workload is what a side is told to run: one service.
type workload struct {
	name     string // of its stack
	replicas int
	version  string // containers have it in their environment
	bad      bool   // containers die with code 1 after 200 ms
	order    string // stop-first or start-first
	monitor  string
	workers  bool // on workers only
	overlay  bool // on its stack's default network instead of the hosts'
	probed   bool // it serves requests, and has a health check
}

// A side is one of the two that are compared.
type side interface {
	form(ctx context.Context) error
	// prepare does what comes before the clock starts; apply is what a person
	// types then, to its end.
	prepare(w workload) (apply func(ctx context.Context) error, err error)
	prepareBuild(code string) (apply func(ctx context.Context) error, err error)
	remove(ctx context.Context, w workload) error
	groups(h *lab.Host) string // folder that holds a control group for each container
	daemons(h *lab.Host) ([]int, error)
	leader(ctx context.Context) (*lab.Host, error)
	ready(ctx context.Context, at *lab.Host) (int, error)        // nodes
	write(ctx context.Context, at *lab.Host, value string) error // something small
	drain(ctx context.Context, h *lab.Host, on bool) error
	kill(h *lab.Host) error // as if it lost its power, but only for this side
	start(ctx context.Context, h *lab.Host) error
}

// A stage has both sides on it.
type stage struct {
	out     io.Writer
	o       options
	cluster *lab.Cluster // of our side
	closers []func() error
	ours    *watched
	theirs  *watched
	docker  *docker // nil if the other side is a baseline
	names   int
}

// watched is a side and who looks at its containers.
type watched struct {
	side
	*observer
}

// set opens the hosts and forms both clusters.
func set(ctx context.Context, out io.Writer, o options) (_ *stage, err error) {
	note("building gitswarm and the example web server")
	s := &stage{out: out, o: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.clear())
		}
	}()
	if s.ours, err = s.addGitswarm(ctx, o.binary, machines); err != nil {
		return nil, err
	}
	s.cluster = s.ours.cluster
	if o.baseline == "" {
		s.docker = &docker{cluster: s.cluster, engine: o.engine, pulls: o.only == buildPart}
		s.theirs, s.closers = &watched{s.docker, newObserver(s.cluster, s.docker.groups)}, append(s.closers, s.docker.removeGroups)
	} else if s.theirs, err = s.addGitswarm(ctx, o.baseline, machines); err != nil {
		return nil, err
	}
	return s, s.form(ctx)
}

// addGitswarm creates the hosts for a gitswarm binary. If the path is empty, it builds one.
func (s *stage) addGitswarm(ctx context.Context, binary string, hosts int) (*watched, error) {
	l, err := lab.NewWithBinary(ctx, io.Discard, binary)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, l.Close)
	if s.o.only == buildPart && binary == "" {
		if err := l.InstallBuilder(ctx); err != nil {
			return nil, err
		}
	}
	cluster, err := l.NewCluster(hosts)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, cluster.Close)
	g := &gitswarm{cluster: cluster}
	return &watched{g, newObserver(cluster, g.groups)}, cluster.PushApp("v1")
}

func (s *stage) form(ctx context.Context) error {
	for _, w := range []*watched{s.ours, s.theirs} {
		if err := w.form(ctx); err != nil {
			return err
		}
		if err := w.whole(ctx, w.cluster.Hosts[0]); err != nil {
			return err
		}
	}
	return nil
}

// whole waits until all nodes are ready, by a manager's word.
func (w *watched) whole(ctx context.Context, manager *lab.Host) error {
	return lab.Poll(ctx, patience, "all nodes are ready", func() bool {
		n, err := w.ready(ctx, manager)
		return err == nil && n == len(w.cluster.Hosts)
	})
}

// lastWords is what gitswarm's daemons said last.
func (s *stage) lastWords() string {
	var text strings.Builder
	for _, h := range s.cluster.Hosts {
		fmt.Fprintf(&text, "\nend of the log of %s (daemon running: %t):\n%s", h.Name, h.On(), h.Log(6000))
	}
	return text.String()
}

// clear ends both sides and removes every trace.
func (s *stage) clear() (err error) {
	note("cleaning up")
	for _, closer := range slices.Backward(s.closers) {
		err = errors.Join(err, closer())
	}
	return err
}

func (s *stage) header() {
	peer := "baseline"
	if s.docker != nil {
		peer = s.docker.version
	}
	fmt.Fprintf(s.out, "%d rounds, %d cores, load %s at the start; medians (min–max)\n\n", s.o.rounds, runtime.NumCPU(), stats.Load())
	fmt.Fprintln(s.out, stats.Row("what", "gitswarm", peer, "ratio", "goal against Docker Swarm"))
	fmt.Fprintln(s.out, "|---|---|---|---|---|")
}

func (s *stage) footer() { fmt.Fprintf(s.out, "\nload %s at the end\n", stats.Load()) }

// pair prints a row with a ratio.
func (s *stage) pair(what string, ours, theirs stats.Samples, goal string) {
	fmt.Fprintln(s.out, stats.Row(what, ours.Text("ms"), theirs.Text("ms"), stats.Ratio(ours, theirs), goal))
}

// name returns the name of a stack that no one has seen.
func (s *stage) name() string {
	s.names++
	return fmt.Sprintf("s%d", s.names)
}

// rounds measures both sides so often, each beginning in every second round.
func (s *stage) rounds(what string, measure func(w *watched) (time.Duration, error)) (ours, theirs stats.Samples, err error) {
	for round := range s.o.rounds {
		note("%s, round %d of %d", what, round+1, s.o.rounds)
		order := []*watched{s.ours, s.theirs}
		if round%2 == 1 {
			order[0], order[1] = order[1], order[0]
		}
		for _, w := range order {
			took, err := measure(w)
			if err != nil {
				return nil, nil, fmt.Errorf("%s with %T: %w", what, w.side, err)
			}
			if w == s.ours {
				ours.Add(took)
			} else {
				theirs.Add(took)
			}
			harness.AwaitIdle()
		}
	}
	return ours, theirs, nil
}

// note says on stderr how far it is.
func note(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
