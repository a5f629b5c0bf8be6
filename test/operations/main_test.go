package operations

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var (
	firstFlag        = flag.Uint64("first", 1, "the first seed")
	seedsFlag        = flag.Uint64("seeds", 0, "how many seeds to run (default: a few simulated ones)")
	stepsFlag        = flag.Int("steps", 12, "operations in a sequence")
	recoveryFlag     = flag.Bool("recovery", false, "lose and restore the site in every sequence of TestReal")
	replicasFlag     = flag.Bool("replicas", false, "deploy replicated services and quorum groups in every sequence")
	previewsFlag     = flag.Bool("previews", false, "open pull requests with previews in every sequence")
	seededFlag       = flag.Bool("seeded", false, "like -previews, and the previews start with the data of production")
	copiesFlag       = flag.Bool("copies", false, "let nodes die and return, and restore their data, in every sequence")
	mountsFlag       = flag.Bool("mounts", false, "mount data in other ways than by name in every sequence that can")
	plainFlag        = flag.Bool("plain", false, "leave deploy and healthcheck out of every sequence that can")
	environmentsFlag = flag.Bool("environments", false, "run staging beside production in every simulated sequence")
	scriptFlag       = flag.String("script", "", "run the scripts that match this pattern instead of seeds")
	shrinkFlag       = flag.Int("shrink", 80, "how many shorter scripts to try for each kind of failure")
	jobsFlag         = flag.Int("jobs", 3, "sequences that run at once")
	binaryFlag       = flag.String("binary", "", "the gitswarm binary for TestReal (default: built from this module)")
	verboseFlag      = flag.Bool("transcript", false, "print each step, its output and the state after it")
	keepGoingFlag    = flag.Bool("keep-going", false, "continue a sequence after a failed check")
	logsFlag         = flag.Bool("logs", false, "print the logs of the simulated manager and agents")
)

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	debug.SetGCPercent(400)
	home, err := os.MkdirTemp("", "gitswarm-operations-")
	must(err)
	defer os.RemoveAll(home)
	isolateCLI(home)
	setBucketDialer(dialS3)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGWINCH) // the runtime's signal goroutine must not begin in a bubble
	m.Run()
	if path := os.Getenv(tallyEnv); path != "" {
		total.save(path)
	} else {
		total.print(os.Stdout)
	}
}

// A tier creates a world for a script's header, passes it to play, and removes it.
type tier func(t *testing.T, header string, play func(*world))

// explore runs the seeds or scripts that the flags select, and reports each failure.
func explore(t *testing.T, run tier, seeds uint64, isReal bool) {
	jobs := map[string]func() *world{}
	var order []string
	add := func(name string, job func() *world) { jobs[name], order = job, append(order, name) }
	if *seedsFlag > 0 {
		seeds = *seedsFlag
	}
	for seed := *firstFlag; seed < *firstFlag+seeds && *scriptFlag == ""; seed++ {
		add(fmt.Sprint("seed ", seed), func() (played *world) {
			run(t, header(seed, isReal), func(w *world) { played = w; generate(w, seed, *stepsFlag) })
			return played
		})
	}
	pattern := *scriptFlag
	if isReal && pattern == "" && *seedsFlag == 0 {
		pattern = "testdata/real/*.txt"
	}
	paths, err := filepath.Glob(pattern)
	must(err)
	for _, path := range paths {
		add(path, func() *world { return replay(t, run, readScript(path)) })
	}
	if len(order) == 0 {
		t.Fatal("no script matches ", *scriptFlag)
	}

	var shrunk sync.Map
	var passed atomic.Int64
	var running sync.WaitGroup
	slots := make(chan struct{}, *jobsFlag)
	for _, name := range order {
		if slots <- struct{}{}; stopped(t) {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			w := jobs[name]()
			total.add(w.checks, w.counts)
			if len(w.findings) == 0 {
				passed.Add(1)
			}
			for i, f := range w.findings {
				if i > 0 && (!*keepGoingFlag || w.find(f.kind) != f) {
					continue
				}
				t.Fail()
				fmt.Printf("%s: FAILED %s: %s\n", name, f.kind, f.text)
				if _, known := shrunk.LoadOrStore(f.kind, true); !known {
					report(name, f.kind, shrink(w, f.kind, func(script []string) *world { return replay(t, run, script) }))
				}
			}
			if *verboseFlag {
				fmt.Printf("%s:\n%s", name, &w.log)
			}
		})
	}
	running.Wait()
	fmt.Printf("%s: %d of %d sequences passed\n", t.Name(), passed.Load(), len(order))
}

// stopped reports whether -failfast ends the search.
func stopped(t *testing.T) bool {
	return t.Failed() && flag.Lookup("test.failfast").Value.String() == "true"
}

// batchSize limits the simulated sequences in one process. Each leaks some memory; see dismantle.
const batchSize = 50

// exploreInBatches runs the seeds that the flags select in a series of child processes.
func exploreInBatches(t *testing.T) {
	summary := regexp.MustCompile(t.Name() + `: (\d+) of \d+ sequences passed\n`)
	passed := 0
	for first, end := *firstFlag, *firstFlag+*seedsFlag; first < end && !stopped(t); first += batchSize {
		args := append(slices.Clone(os.Args[1:]), "-test.run=^"+t.Name()+"$", fmt.Sprint("-first=", first), fmt.Sprint("-seeds=", min(batchSize, end-first)))
		batch, path := exec.CommandContext(t.Context(), os.Args[0], args...), filepath.Join(t.TempDir(), "tally")
		batch.Env = append(os.Environ(), tallyEnv+"="+path)
		output, err := batch.CombinedOutput()
		if err := total.addFile(path); err != nil {
			t.Errorf("the batch from seed %d did not finish: %v", first, err)
		}
		if match := summary.FindSubmatch(output); match != nil {
			n, _ := strconv.Atoi(string(match[1]))
			passed += n
		}
		if err != nil {
			t.Fail()
			fmt.Printf("%s", summary.ReplaceAll(output, nil))
		}
	}
	fmt.Printf("%s: %d of %d sequences passed\n", t.Name(), passed, *seedsFlag)
}

// find returns the first finding of a kind, or the zero value.
func (w *world) find(kind string) (f finding) {
	if i := slices.IndexFunc(w.findings, func(f finding) bool { return f.kind == kind }); i >= 0 {
		return w.findings[i]
	}
	return f
}

func report(name, kind string, w *world) {
	f := w.find(kind)
	fmt.Printf("\n# %s: %s: %s\n%s\n\n%s\n", name, f.kind, strings.ReplaceAll(strings.TrimSpace(f.text), "\n", "\n# "),
		strings.Join(w.script[:f.step], "\n"), w.log.String()[:f.logged])
}

func readScript(path string) (script []string) {
	text, err := os.ReadFile(path)
	must(err)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			script = append(script, line)
		}
	}
	return script
}

func replay(t *testing.T, run tier, script []string) (played *world) {
	run(t, script[0], func(w *world) {
		played = w
		for _, line := range script[1:] {
			if !w.done() {
				w.step(line)
			}
		}
	})
	return played
}

// shrink removes lines and features from a failed script while it fails in the same way.
func shrink(failed *world, kind string, replay func([]string) *world) *world {
	attempts := *shrinkFlag
	script := failed.script[:failed.find(kind).step]
	try := func(shorter []string) bool {
		if attempts--; attempts < 0 {
			return false
		}
		w := replay(shorter)
		if w.find(kind).step == 0 {
			return false
		}
		failed, script = w, w.script[:w.find(kind).step]
		return true
	}
	for size := max(1, len(script)/3); size > 0; size /= 2 {
		for end := len(script) - 1; end-size >= 1; {
			if try(slices.Concat(script[:end-size], script[end:])) || size == 1 {
				end = min(end-size, len(script)-1)
			} else {
				end -= size
			}
		}
	}
	if nodes, _ := parseHeader(script[0]); len(nodes) > 1 {
		try(slices.Concat([]string{strings.Replace(script[0], strconv.Itoa(len(nodes)), "1", 1)}, script[1:]))
	}
	for i := 1; i < len(script); i++ {
		for word := len(strings.Fields(script[i])) - 1; word >= 3 && i < len(script) && strings.Contains(script[i], " add ") && !strings.Contains(script[i], "gitswarm"); word-- {
			shorter := slices.Clone(script)
			shorter[i] = strings.Join(slices.Delete(strings.Fields(script[i]), word, word+1), " ")
			try(shorter)
		}
	}
	return failed
}
