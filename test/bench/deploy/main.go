// Command bench measures gitswarm beside containerd driven directly, on this
// machine and for real, and prints a table in Markdown: from git push to
// replicas that run, rolling replacement, rollback, what an idle daemon costs,
// and what one commit costs among a thousand stacks; with -only rest, what hundreds
// of small stacks cost that have nothing to do.
//
// Both sides take turns in one run, so that a busy machine slows both. "Driven
// directly" is nodeagent/runtime alone, which is a thin layer over the same
// embedded containerd with the same snapshotter, shim and number of starts at
// once; it makes no network, which gitswarm does. Both are judged from outside:
// by the processes in the containers' control groups. The start of 100 replicas is
// also compared with the bare OCI runtime, which is the floor for any orchestrator.
//
// It judges no figure: whoever reads the table does. It needs root, and leaves
// nothing behind.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
)

// options is what the command line says.
type options struct {
	rounds int
	only   string
	stacks int
	log    string

	containers int
	beside     int
	rest       time.Duration
}

func main() {
	runtime.Main()
	var o options
	flag.IntVar(&o.rounds, "rounds", 5, "number of measurements per comparison")
	flag.StringVar(&o.only, "only", "idle,commit,start,roll,rollback", "comma-separated benchmarks to run; rest is also available, but must run alone")
	flag.IntVar(&o.stacks, "stacks", 1000, "number of stacks in the commit benchmark")
	flag.IntVar(&o.containers, "containers", 300, "number of idle single-container stacks in the rest benchmark")
	flag.IntVar(&o.beside, "beside", 300, "number of baseline containers run directly on containerd in the rest benchmark")
	flag.DurationVar(&o.rest, "rest", time.Minute, "measurement period of the rest benchmark")
	flag.StringVar(&o.log, "log", "", "file to save the daemon logs in")
	flag.Parse()

	narrator.Main("bench", func(ctx context.Context, out io.Writer) error { return run(ctx, out, o) })
}

// run measures the parts that were asked for.
func run(ctx context.Context, out io.Writer, o options) (err error) {
	s, err := set(ctx, out, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.clear()) }()

	if o.only == "rest" {
		return s.steadyState(ctx)
	}
	s.header()
	parts := []struct {
		name    string
		measure func(context.Context) error
	}{
		{"idle", s.idles}, // first: another daemon would share its pages and look like thrift
		{"commit", s.commits},
		{"start", s.starts},
		{"roll", s.rolls},
		{"rollback", s.rollbacks},
	}
	for _, part := range parts {
		if !strings.Contains(","+o.only+",", ","+part.name+",") {
			continue
		}
		if err := part.measure(ctx); err != nil {
			return fmt.Errorf("measure %s: %w", part.name, err)
		}
	}
	s.footer()
	return nil
}
