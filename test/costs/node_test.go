package costs

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
)

const (
	metricsAddress = "127.0.0.1:9323" // in the node's own network namespace

	composeFile = `services:
  scaled:
    image: %[1]s/app:v1
  replaced:
    image: %[1]s/app:v1
    deploy: {update_config: {monitor: 100ms}}
`

	// The timeout is long, because a probe that exceeds it ends its parent.
	checkedFile = `services:
  web:
    image: %s/app:v1
    healthcheck: {test: [CMD, %s, health], interval: 50ms, timeout: 2m, start_period: 2m, start_interval: 50ms}
    deploy: {update_config: {monitor: 100ms}}
`
	probeProgram = "/app"

	assetSize = 100_000 // of a file that no stack uses; a plan that stored it again would exceed its budget
)

// A sample is what one operation cost.
type sample struct {
	counts   [numCounters]float64
	details  [numCounters][]string // the entries, files or programs that were counted
	commands []store.Command
	elapsed  time.Duration
}

func (s *sample) add(c counter, detail string) {
	s.counts[c]++
	s.details[c] = append(s.details[c], detail)
}

func (s *sample) addEntry(command store.Command) {
	s.commands = append(s.commands, command)
	switch {
	case command.Decide != nil:
		s.add(raftDecisions, strings.Join(setFields(command.Decide.Decision), "+"))
	case command.ReportStatus != nil:
		var states []string
		for _, report := range command.ReportStatus.Tasks {
			states = append(states, report.Status.State.String())
		}
		s.add(raftStatuses, strings.Join(states, "+"))
	default:
		s.add(raftOther, strings.Join(setFields(command), "+"))
	}
}

// events is the number of Raft entries, fsyncs and processes.
func (s *sample) events() int { return len(slices.Concat(s.details[:]...)) }

// probes is the number of health checks that have begun.
func (s *sample) probes() (count int) {
	for _, program := range s.details[processes] {
		if program == probeProgram {
			count++
		}
	}
	return count
}

// node is a single manager in namespaces of its own, where other tests cause no netlink notifications.
type node struct {
	t         *testing.T
	host      *lab.Host
	repo      *lab.Repo
	registry  string
	trace     *trace
	log       *raftLog
	saves     *saveWatcher
	allocated float64 // at the end of the last sample
	cached    float64 // bytes in the git cache, likewise
}

// startNode returns a traced node that runs composeFile as the stack shop.
func startNode(t *testing.T) *node {
	privileges.Require(t, privileges.Containers)
	if _, err := exec.LookPath("strace"); err != nil {
		t.Fatal("strace is not installed: run scripts/setup --costs")
	}
	lab.UseMemory()
	l, err := lab.New(t.Context(), t.Output())
	must(t, err)
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // never stopped, which would wipe the lab
	l.WipeWhen(interrupted)
	t.Cleanup(func() { must(t, l.Close()) })
	cluster, err := l.NewCluster(1)
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Close()) })

	must(t, cluster.PushApp("v1"))
	repo, url, err := cluster.NewRepo("stacks")
	must(t, err)
	asset := make([]byte, assetSize)
	_, _ = rand.Read(asset) // never fails
	must(t, repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(composeFile, cluster.Registry), "asset": string(asset)}))
	_, err = repo.Push("add shop")
	must(t, err)

	n := &node{t: t, host: cluster.Hosts[0], repo: repo, registry: cluster.Registry}
	n.trace, err = newTrace(l.Dir, l.Bin)
	must(t, err)
	t.Cleanup(func() { n.trace.file.Close() })
	cluster.Bin = n.trace.wrapper
	err = n.host.StartDaemon(t.Context(), "--metrics-listen", metricsAddress)
	cluster.Bin = l.Bin // commands are not traced
	if err != nil {
		t.Fatalf("%v\n%s", err, n.host.Log(4096))
	}
	n.run("init", "--advertise", n.host.Address, "--task-history", "100", "--repo", url, "--yes", "--wait")
	n.log, err = openRaftLog(filepath.Dir(n.host.State()))
	must(t, err)
	n.saves, err = watchSaves(filepath.Join(filepath.Dir(n.host.State()), "agent"))
	must(t, err)
	t.Cleanup(n.saves.close)
	return n
}

func (n *node) run(args ...string) {
	n.t.Helper()
	_, err := lab.Typed(n.t.Context())(n.host, args...)
	must(n.t, err)
}

// pushBranch pushes a branch that changes one line of shop, and returns its name.
func (n *node) pushBranch(i int) string {
	branch := fmt.Sprint("change-", i)
	changed := fmt.Sprintf(composeFile, n.registry) + fmt.Sprintf("    environment: {EDITION: '%d'}\n", i)
	_, err := n.repo.Propose(branch, "change a line", map[string]string{"shop/compose.yaml": changed})
	must(n.t, err)
	return branch
}

// deployChecked runs checkedFile as the stack checked.
func (n *node) deployChecked() {
	must(n.t, n.repo.Write(map[string]string{"checked/compose.yaml": fmt.Sprintf(checkedFile, n.registry, probeProgram)}))
	commit, err := n.repo.Push("add checked")
	must(n.t, err)
	n.run("status", "--wait", "--revision", commit)
}

// measure returns everything that has happened since the last sample, once work has returned.
// Samples have no gaps: what an operation leaves for later counts towards the next of its kind.
func (n *node) measure(work func(*sample)) *sample {
	s, began := new(sample), time.Now()
	work(s)
	n.collect(s)
	s.elapsed = time.Since(began)

	sent, allocated := s.counts[netlinkMessages], n.scrapeAllocations()
	n.collect(s)
	s.counts[netlinkMessages] = sent // the scrape reads the counters of interfaces
	s.counts[allocations], n.allocated = allocated-n.allocated, allocated
	cached := n.gitCacheSize()
	s.counts[gitCacheBytes], n.cached = max(0, cached-n.cached), cached
	s.counts[fsyncsRaft] = max(0, s.counts[fsyncsRaft]-float64(len(s.commands)))
	s.counts[fsyncsAssignment] = max(0, s.counts[fsyncsAssignment]-s.counts[assignmentSaves])
	return s
}

func (n *node) collect(into *sample) {
	must(n.t, n.trace.read(into))
	must(n.t, n.saves.read(into))
	commands, err := n.log.read()
	must(n.t, err)
	for _, command := range commands {
		into.addEntry(command)
	}
}

// await waits for a Raft entry. Polling the API instead would add allocations by the second.
func (n *node) await(s *sample, done func(store.Command) bool) {
	n.awaitSample(s, "the operation's last Raft entry is written", func() bool { return slices.ContainsFunc(s.commands, done) })
}

// awaitSample collects events until a condition on them holds.
func (n *node) awaitSample(s *sample, what string, holds func() bool) {
	err := lab.Poll(n.t.Context(), 2*time.Minute, what, func() bool {
		n.collect(s)
		return holds()
	})
	if err != nil {
		n.t.Fatalf("%v\nso far: %v\n%s", err, s.details, n.host.Log(4096))
	}
}

// settle waits for a period without events. It gives up on a daemon that never rests, whose counts
// then show why.
func (n *node) settle(s *sample, period time.Duration) {
	for range 10 {
		before := s.events()
		must(n.t, sleep.For(n.t.Context(), period))
		if n.collect(s); s.events() == before {
			return
		}
	}
}

func (n *node) gitCacheSize() (bytes float64) {
	dir := filepath.Join(filepath.Dir(n.host.State()), "git")
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error { // a file that is gone takes no space
		if err == nil && info.Mode().IsRegular() {
			bytes += float64(info.Size())
		}
		return nil
	})
	return bytes
}

var mallocsMetric = regexp.MustCompile(`(?m)^go_memstats_mallocs_total (\S+)`)

// scrapeAllocations returns the daemon's allocations so far. Each sample includes those of one scrape.
func (n *node) scrapeAllocations() float64 {
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = n.host.Within(func() error {
			conn, err = net.Dial(network, address)
			return err
		})
		return conn, err
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}}
	var match [][]byte
	must(n.t, lab.Poll(n.t.Context(), 2*time.Minute, "the metrics include go_memstats_mallocs_total", func() bool {
		response, err := client.Get("http://" + metricsAddress + "/metrics")
		must(n.t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must(n.t, err)
		match = mallocsMetric.FindSubmatch(body)
		return match != nil // a scrape can time out on a busy machine
	}))
	total, err := strconv.ParseFloat(string(match[1]), 64)
	must(n.t, err)
	return total
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
