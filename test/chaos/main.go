// Command chaos is a black-box test in the manner of Jepsen. It runs real daemons and containers
// under random operations and faults, and checks the cluster from outside: through a PostgreSQL
// client, HTTP requests, /proc and the command line. It imports nothing of the product, so it can
// test any gitswarm binary. See README.md.
//
// A seed fixes the schedule, not the timing of the processes: a failure may need several runs to recur.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

const maxNodes = 9

// The scenarios.
const (
	clusterScenario  = "cluster"
	dataScenario     = "data"
	floatingScenario = "floating-ip"
	buildScenario    = "builds"
	postgresScenario = "postgres-ha"
	etcdScenario     = "etcd"
)

type options struct {
	seed, seeds uint64
	nodes       []int  // empty means each scenario's default
	scenario    string // empty means all
	rounds      int
	jobs        int
	binary      string // empty means a build of this module
	upgradeFrom string
	duration    time.Duration
	recovery    time.Duration
	without     []kind
	faultFree   bool
	logs        string
	verbose     bool

	failoverMargin time.Duration // how long writes may pause beyond Patroni's TTL

	sabotage       func(context.Context, *dataRun)           // set by tests to show that the checks can fail
	floatingScript func(context.Context, *floatingRun) error // set by tests, in place of the rounds
	buildScript    func(context.Context, *buildRun) error    // likewise
}

// A suite holds what the runs of all seeds share.
type suite struct {
	options
	lab *lab.Lab
	s3  *seaweed.Server

	routes, backups, failover, continuous, floating, builds, kv, quorum bool // whether the initial binary supports these features
}

func main() {
	lab.WipeIfAsked()
	o, err := parseOptions(os.Args[1:], os.Stderr)
	if err != nil {
		os.Exit(2) // the flag package has printed it
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := runSeeds(interrupted, o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(1)
	}
}

func parseOptions(args []string, usage io.Writer) (options, error) {
	o := options{duration: 30 * time.Second, recovery: time.Minute, failoverMargin: 10 * time.Second}
	flags := flag.NewFlagSet("chaos", flag.ContinueOnError)
	flags.SetOutput(usage)
	flags.Uint64Var(&o.seed, "seed", rand.Uint64N(1e6), "first seed (random unless set)")
	flags.Uint64Var(&o.seeds, "seeds", 1, "number of consecutive seeds")
	flags.IntVar(&o.jobs, "jobs", 1, "number of runs at a time")
	flags.StringVar(&o.scenario, "scenario", "", "cluster, data, floating-ip, builds, postgres-ha or etcd (default all)")
	flags.IntVar(&o.rounds, "rounds", 2, "rounds of three faults each in floating-ip, builds, postgres-ha and etcd")
	flags.Func("nodes", "cluster `sizes` that each seed runs on (default 1,5 for cluster; 3 or 4 for data; 5 for floating-ip; 4 for builds; 3 for postgres-ha and etcd)", func(list string) error {
		o.nodes = nil
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 || n > maxNodes {
				return fmt.Errorf("sizes must be numbers from 1 to %d", maxNodes)
			}
			o.nodes = append(o.nodes, n)
		}
		return nil
	})
	flags.Func("binary", "`path` of the gitswarm to test (built from this module unless set)", pathFlag(&o.binary))
	flags.Func("upgrade-from", "`path` of an older gitswarm that the nodes start with", pathFlag(&o.upgradeFrom))
	flags.Func("duration", "`time` within which operations begin (default 30s)", durationFlag(&o.duration))
	flags.Func("recovery", "`time` allowed for the cluster to recover (default 1m)", durationFlag(&o.recovery))
	flags.Func("without", "comma-separated `kinds` of operations and faults to skip", func(list string) error {
		for name := range strings.SplitSeq(list, ",") {
			all := slices.Concat(operations, faults, dataOperations, pointOperations, dataFaults, nodeLosses, buildOperations, buildFaults, postgresSteps)
			if all = slices.Compact(slices.Sorted(slices.Values(all))); !slices.Contains(all, kind(name)) {
				return fmt.Errorf("kinds must be among %v", all)
			}
			o.without = append(o.without, kind(name))
		}
		return nil
	})
	flags.BoolVar(&o.faultFree, "fault-free", false, "inject no faults, and fail if status reports a warning; only for -scenario cluster")
	flags.StringVar(&o.logs, "logs", os.TempDir(), "`directory` for the logs of failed runs")
	flags.BoolVar(&o.verbose, "v", false, "print the timeline as it happens")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	var err error
	switch {
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case o.jobs < 1 || o.rounds < 1:
		err = errors.New("-jobs and -rounds must be at least 1")
	case !slices.Contains([]string{"", clusterScenario, dataScenario, floatingScenario, buildScenario, postgresScenario, etcdScenario}, o.scenario):
		err = errors.New("-scenario must be cluster, data, floating-ip, builds, postgres-ha or etcd")
	case o.faultFree && o.scenario != clusterScenario:
		err = errors.New("-fault-free needs -scenario cluster")
	case !o.includes(clusterScenario) && len(o.nodes) > 0 && slices.Min(o.nodes) < maxManagers:
		err = fmt.Errorf("the %s scenario needs at least %d nodes", o.scenario, maxManagers)
	default:
		return o, nil
	}
	fmt.Fprintln(usage, err)
	return o, err
}

func (o options) includes(scenario string) bool { return o.scenario == "" || o.scenario == scenario }

func pathFlag(target *string) func(string) error {
	return func(text string) (err error) {
		if *target, err = filepath.Abs(text); err == nil {
			_, err = os.Stat(*target)
		}
		return err
	}
}

func durationFlag(target *time.Duration) func(string) error {
	return func(text string) (err error) {
		if *target, err = time.ParseDuration(text); err == nil && *target < time.Second {
			err = errors.New("must be at least 1s")
		}
		return err
	}
}

// openSuite sets up a lab with the binaries under test. The caller closes the lab.
func openSuite(interrupted context.Context, o options, out io.Writer) (s *suite, err error) {
	s = &suite{options: o}
	if s.lab, err = lab.NewWithBinary(interrupted, out, o.binary); err != nil {
		return nil, err
	}
	s.lab.WipeWhen(interrupted)
	if err := s.stageBinaries(context.WithoutCancel(interrupted)); err != nil {
		return nil, errors.Join(fmt.Errorf("copy the binaries: %w", err), s.lab.Close())
	}
	return s, nil
}

// runSeeds runs each seed of each scenario and returns an error if any run fails. When the
// context is canceled, the process cleans up and exits.
func runSeeds(interrupted context.Context, o options, out io.Writer) (err error) {
	ctx := context.WithoutCancel(interrupted)
	s, err := openSuite(interrupted, o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.lab.Close()) }()

	plan := s.plan()
	if len(plan) == 0 {
		return fmt.Errorf("the %s scenario needs a build with the features that it tests, and does not support -upgrade-from", o.scenario)
	}
	if slices.ContainsFunc(plan, func(j job) bool { return j.scenario == dataScenario }) {
		if _, err := exec.LookPath(amcheckProgram()); err != nil {
			return fmt.Errorf("the data scenario needs Debian's postgresql package: %w", err)
		}
		dir := filepath.Join(s.lab.Dir, "s3")
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		if s.s3, err = seaweed.Start(ctx, seaweed.Config{Dir: dir}); err != nil {
			return err
		}
		defer s.s3.Stop()
	}
	return s.runJobs(ctx, plan, out)
}

// A job is one run of a scenario.
type job struct {
	scenario string
	seed     uint64
	nodes    int
}

func (s *suite) plan() (plan []job) {
	sizes := func(defaults ...int) []int {
		if len(s.nodes) > 0 {
			return s.nodes
		}
		return defaults
	}
	for seed := s.seed; seed < s.seed+s.seeds; seed++ {
		for _, nodes := range sizes(1, 5) {
			if s.includes(clusterScenario) {
				plan = append(plan, job{clusterScenario, seed, nodes})
			}
		}
		for _, nodes := range sizes(maxManagers + int(seed%4/3)) { // every fourth has a worker
			if s.includes(dataScenario) && nodes >= maxManagers && s.failover && s.upgradeFrom == "" {
				plan = append(plan, job{dataScenario, seed, nodes})
			}
		}
		for _, nodes := range sizes(5) {
			if s.includes(floatingScenario) && nodes >= maxManagers && s.floating && s.upgradeFrom == "" {
				plan = append(plan, job{floatingScenario, seed, nodes})
			}
		}
		for _, nodes := range sizes(maxManagers + 1) {
			if s.includes(buildScenario) && nodes >= maxManagers && s.builds && s.upgradeFrom == "" {
				plan = append(plan, job{buildScenario, seed, nodes})
			}
		}
		for _, nodes := range sizes(postgresReplicas) {
			if s.includes(postgresScenario) && nodes >= postgresReplicas && s.kv && s.upgradeFrom == "" {
				plan = append(plan, job{postgresScenario, seed, nodes})
			}
		}
		for _, nodes := range sizes(clusteredMembers) {
			if s.includes(etcdScenario) && nodes >= clusteredMembers && s.quorum && s.upgradeFrom == "" {
				plan = append(plan, job{etcdScenario, seed, nodes})
			}
		}
	}
	return plan
}

// startInterval keeps concurrent runs from pulling their images at the same time.
const startInterval = 8 * time.Second

// runJobs runs up to s.jobs jobs at a time, and prints their results and totals.
func (s *suite) runJobs(ctx context.Context, plan []job, out io.Writer) error {
	var (
		running errgroup.Group
		mu      sync.Mutex
		failed  []string
		total   = tally{}
	)
	running.SetLimit(s.jobs)
	for i, j := range plan {
		if i > 0 && s.jobs > 1 {
			time.Sleep(startInterval)
		}
		running.Go(func() error {
			result, report := s.runJob(ctx, j, out)
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprint(out, report)
			for name, n := range result.counts {
				total[name] += n
			}
			if len(result.failures()) > 0 {
				failed = append(failed, fmt.Sprintf("SCENARIO=%s SEED=%d NODES=%d", j.scenario, j.seed, j.nodes))
			}
			return nil
		})
	}
	_ = running.Wait() // no job returns an error
	if len(total) > 0 {
		fmt.Fprintln(out, "total:", total)
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d runs failed: %s", len(failed), len(plan), strings.Join(failed, ", "))
	}
	return nil
}

// runJob runs a job and returns its timeline and the text that reports its result.
func (s *suite) runJob(ctx context.Context, j job, out io.Writer) (*timeline, string) {
	live, runSeed := io.Discard, s.runSeed
	if s.verbose {
		live = out
	}
	switch j.scenario {
	case dataScenario:
		runSeed = s.runDataSeed
	case floatingScenario:
		runSeed = s.runFloatingSeed
	case buildScenario:
		runSeed = s.runBuildSeed
	case postgresScenario:
		runSeed = s.runPostgresSeed
	case etcdScenario:
		runSeed = s.runEtcdSeed
	}
	began := time.Now()
	result, logs := runSeed(ctx, j.seed, j.nodes, live)
	name := fmt.Sprintf("%s seed %d, nodes %d (%s)", j.scenario, j.seed, j.nodes, time.Since(began).Round(time.Second))
	if len(result.failures()) == 0 {
		return result, strings.TrimSpace(fmt.Sprintf("ok   %s %s%s", name, result.summary, result.counts)) + "\n"
	}
	var report strings.Builder
	if !s.verbose {
		fmt.Fprint(&report, result)
	}
	fmt.Fprintln(&report, "FAIL", name)
	for _, v := range result.failures() {
		fmt.Fprintf(&report, "     %s: %s\n", v.check, v.text)
	}
	fmt.Fprintf(&report, "     logs: %s\n     repeat: %s\n", logs, s.repeatCommand(j))
	return result, report.String()
}

func (o options) repeatCommand(j job) string {
	line := fmt.Sprintf("go run ./test/chaos -v -scenario %s -seed %d -nodes %d -duration %s -recovery %s", j.scenario, j.seed, j.nodes, o.duration, o.recovery)
	if j.scenario != clusterScenario && j.scenario != dataScenario {
		line += " -rounds " + strconv.Itoa(o.rounds)
	}
	if o.binary != "" {
		line += " -binary " + o.binary
	}
	if o.upgradeFrom != "" {
		line += " -upgrade-from " + o.upgradeFrom
	}
	if o.faultFree {
		line += " -fault-free"
	}
	for _, k := range o.without {
		line += " -without " + string(k)
	}
	return line
}
