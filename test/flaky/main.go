// Command flaky searches for flaky tests. It repeats the tests of some make targets in shuffled
// order, with varying GOMAXPROCS values and seeds, while busy loops compete for the CPU. It lists
// the failures by test, and never retries one. `make test-flaky` runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"time"
)

type options struct {
	runs     int   // repetitions of each test
	seed     int64 // of the first run; later runs count up from it
	loops    int   // busy loops
	jobs     int   // test binaries at a time
	packages *regexp.Regexp
	testArgs []string // passed to every test binary
	logDir   string
}

func main() {
	if dir := os.Getenv(recordEnv); dir != "" {
		exitOn(record(dir, os.Args[1:]))
		return
	}
	var o options
	flag.IntVar(&o.runs, "runs", 10, "repetitions of each test")
	flag.Int64Var(&o.seed, "seed", time.Now().Unix()%1e6+1, "seed of the first run")
	flag.IntVar(&o.loops, "loops", 4, "number of busy loops")
	flag.IntVar(&o.jobs, "jobs", 1, "number of test binaries to run at a time")
	flag.StringVar(&o.logDir, "logs", "bin/flaky", "directory for the output of failed runs")
	packages := flag.String("packages", "", "run only the packages whose directory matches this regular expression")
	tests := flag.String("run", "", "run only the tests that match this regular expression")
	flag.Parse()
	var err error
	o.packages, err = regexp.Compile(*packages)
	exitOn(err)
	if *tests != "" {
		o.testArgs = []string{"-test.run=" + *tests}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	exitOn(search(ctx, os.Stdout, o, flag.Args()))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "flaky:", err)
		os.Exit(1)
	}
}

// search compiles the tests of the make targets once, and then repeats them under load.
func search(ctx context.Context, out io.Writer, o options, targets []string) error {
	dir, err := os.MkdirTemp("", "gitswarm-flaky-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	suites, err := collect(ctx, dir, targets)
	if err != nil {
		return err
	}
	suites = slices.DeleteFunc(suites, func(s suite) bool { return !o.packages.MatchString(s.Package) })
	if len(suites) == 0 {
		fmt.Fprintf(out, "flaky: no package of %v matches %q\n", targets, o.packages)
		return nil
	}
	stopLoops, err := startBusyLoops(o.loops)
	defer stopLoops()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "flaky: %d runs of %d test binaries next to %d busy loops\n", o.runs, len(suites), o.loops)
	results, err := repeat(ctx, out, o, suites)
	if !report(out, results) {
		err = errors.Join(err, errors.New("some tests failed"))
	}
	return err
}

func startBusyLoops(n int) (stop func(), err error) {
	var loops []*exec.Cmd
	stop = func() {
		for _, loop := range loops {
			loop.Process.Kill()
			loop.Wait()
		}
	}
	for range n {
		// The loop also ends by itself if this process is killed.
		loop := exec.Command("sh", "-c", `while kill -0 "$PPID" 2>/dev/null; do :; done`)
		if err := loop.Start(); err != nil {
			return stop, fmt.Errorf("start a busy loop: %w", err)
		}
		loops = append(loops, loop)
	}
	return stop, nil
}
