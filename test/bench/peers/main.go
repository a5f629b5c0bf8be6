// Command benchpeers measures a cluster of gitswarm beside one of Docker Swarm
// on the same five hosts of this machine, in one run, taking turns, and prints
// a table in Markdown: what a lost leader and a lost worker cost, deploying,
// replacing, rolling back, draining, and what an idle node holds.
//
// Both are told by their own command lines, with services on the hosts'
// network or on an overlay network, and judged from outside: by the processes in
// the containers' control groups. A node that is killed sends nothing more: its side's ports are
// silenced before its processes get SIGKILL.
//
// It judges no figure: whoever reads the table does. It needs root, Debian's
// docker.io (scripts/setup --peers), and leaves nothing behind.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

// options is what the command line says.
type options struct {
	rounds int
	stacks int
	only   string
	engine string

	binary, baseline string
}

func main() {
	var o options
	flag.IntVar(&o.rounds, "rounds", 3, "number of measurements per comparison")
	flag.StringVar(&o.only, "only", "idle,leader,worker,deploy,replace,rollback,drain,overlay,probes", "comma-separated benchmarks to run, or build, or stacks")
	flag.IntVar(&o.stacks, "stacks", 500, "number of stacks in the stacks benchmark")
	flag.StringVar(&o.engine, "engine", "", "directory with an alternative dockerd, containerd, runc and shim, prepended to PATH")
	flag.StringVar(&o.binary, "binary", "", "absolute `path` of the gitswarm binary to measure (default: build it)")
	flag.StringVar(&o.baseline, "baseline", "", "absolute `path` of a gitswarm binary that takes Docker Swarm's place, on five hosts of its own")
	flag.Parse()

	narrator.Main("benchpeers", func(ctx context.Context, out io.Writer) error { return run(ctx, out, o) })
}

// run measures the parts that were asked for.
func run(ctx context.Context, out io.Writer, o options) (err error) {
	if o.only == stacksPart {
		return manyStacks(ctx, out, o)
	}
	s, err := set(ctx, out, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.clear()) }()

	s.header()
	parts := []struct {
		name    string
		measure func(context.Context) error
	}{
		{"idle", s.idle},
		{"leader", s.leaders},
		{"worker", s.workers},
		{"deploy", func(ctx context.Context) error { return s.deploys(ctx, false) }},
		{"replace", s.replaces},
		{"rollback", s.rollbacks},
		{"drain", s.drains},
		{"overlay", func(ctx context.Context) error { return s.deploys(ctx, true) }},
		{"probes", s.probes},
		{buildPart, s.builds},
	}
	for _, part := range parts {
		if !strings.Contains(","+o.only+",", ","+part.name+",") {
			continue
		}
		if err := part.measure(ctx); err != nil {
			return fmt.Errorf("measure %s: %w%s", part.name, err, s.lastWords())
		}
	}
	s.footer()
	return nil
}
