package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// timeout ends a test binary that hangs. It replaces the Makefile's, which are for an idle machine.
const timeout = 2 * time.Hour

// A result is the outcome of one run of a suite.
type result struct {
	pkg    string
	seed   int64
	failed []string // test names; empty if the run passed
	log    string   // file with the output of a failed run
}

// maxProcs derives GOMAXPROCS from the seed, so that the seed alone repeats a run's settings.
func maxProcs(seed int64) int { return 1 << (seed & 3) }

// repeat runs every suite o.runs times. After an interrupt, it returns the results so far.
func repeat(ctx context.Context, out io.Writer, o options, suites []suite) ([]result, error) {
	if err := os.MkdirAll(o.logDir, 0o755); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var results []result
	// Two runs of one package never overlap, because some tests need a fixed port.
	running := make(map[string]*sync.Mutex)
	for _, s := range suites {
		running[s.Package] = new(sync.Mutex)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(o.jobs)
	for run := range o.runs {
		seed := o.seed + int64(run)
		for _, s := range suites {
			group.Go(func() error {
				running[s.Package].Lock()
				defer running[s.Package].Unlock()
				start := time.Now()
				r, err := s.run(ctx, o, seed)
				if err != nil && len(r.failed) == 0 {
					return err
				}
				outcome := "ok"
				if len(r.failed) > 0 {
					outcome = "FAIL " + strings.Join(r.failed, " ")
				}
				mu.Lock()
				defer mu.Unlock()
				results = append(results, r)
				fmt.Fprintf(out, "run %d of %d, seed %d, GOMAXPROCS=%d: %s (%.0fs) %s\n",
					run+1, o.runs, seed, maxProcs(seed), s.Package, time.Since(start).Seconds(), outcome)
				return err
			})
		}
	}
	err := group.Wait()
	return results, err
}

// run runs the suite once. It keeps the output only if the run fails.
func (s suite) run(ctx context.Context, o options, seed int64) (result, error) {
	r := result{pkg: s.Package, seed: seed}
	log, err := os.CreateTemp(o.logDir, fmt.Sprintf("%s-%d-*.log", strings.ReplaceAll(s.Package, "/", "-"), seed))
	if err != nil {
		return r, err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, s.Binary, slices.Concat(s.Args, o.testArgs)...)
	cmd.Args = append(cmd.Args, fmt.Sprint("-test.shuffle=", seed), fmt.Sprint("-test.timeout=", timeout))
	cmd.Env = slices.Concat(s.Env, []string{fmt.Sprint("GOMAXPROCS=", maxProcs(seed)), fmt.Sprint("RAPID_SEED=", seed)})
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.Dir, log, log
	cmd.Cancel = func() error {
		// Only earlier failures count, because the signal can cause more.
		var err error
		r.failed, err = failedTests(log.Name())
		return errors.Join(cmd.Process.Signal(os.Interrupt), err) // lets a lab clean up
	}
	err = cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); failed && ctx.Err() == nil {
		if r.failed, err = failedTests(log.Name()); len(r.failed) == 0 {
			r.failed = []string{noTest}
		}
	}
	if len(r.failed) == 0 {
		return r, errors.Join(err, os.Remove(log.Name()))
	}
	r.log = log.Name()
	return r, err
}

var failLine = regexp.MustCompile(`(?m)^--- FAIL: (\S+)`)

// noTest stands for a failure that the output attributes to no test, such as a timeout.
const noTest = "(no test)"

// failedTests returns the top-level tests that a test binary's log reports as failed.
func failedTests(log string) ([]string, error) {
	output, err := os.ReadFile(log)
	var names []string
	for _, match := range failLine.FindAllSubmatch(output, -1) {
		names = append(names, string(match[1]))
	}
	return names, err
}

// report lists the failures by test, and reports whether there were none.
func report(out io.Writer, results []result) bool {
	failures := make(map[string][]result)
	for _, r := range results {
		for _, test := range r.failed {
			failures[r.pkg+" "+test] = append(failures[r.pkg+" "+test], r)
		}
	}
	fmt.Fprintf(out, "\nflaky: %d tests failed in %d runs of test binaries\n", len(failures), len(results))
	for _, test := range slices.Sorted(maps.Keys(failures)) {
		fmt.Fprintln(out, test)
		for _, r := range failures[test] {
			fmt.Fprintf(out, "    seed %d: %s\n", r.seed, r.log)
		}
	}
	return len(failures) == 0
}
