package runtime

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAHundredAtOnceAllStart(t *testing.T) {
	if testing.Short() {
		t.Skip("takes 10 s")
	}
	r := shared.open(t)
	spec := tinySpec(t)
	const count = 100
	began := time.Now()
	var all sync.WaitGroup
	ids := make([]swarm.TaskID, count)
	// The agent starts eight at a time. Without that limit, the timeout of one start would have to cover all.
	starting := make(chan struct{}, 8)
	for i := range count {
		c := named(t, fmt.Sprintf("web%d", i))
		c.Spec = spec
		ids[i] = c.ID
		all.Go(func() {
			if err := r.Create(t.Context(), c); err != nil {
				t.Error(err)
				return
			}
			starting <- struct{}{}
			defer func() { <-starting }()
			if _, err := r.Start(t.Context(), c.ID); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	t.Logf("%d started in %s", count, time.Since(began).Round(time.Millisecond))
	logShims(t, r.config.Namespace)

	usage, err := r.Usage(t.Context(), ids)
	if err != nil || len(usage) != count {
		t.Errorf("usage of %d: %v", len(usage), err)
	}
	began = time.Now()
	for _, id := range ids {
		all.Go(func() {
			if err := r.Remove(t.Context(), id); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	t.Logf("removed in %s", time.Since(began).Round(time.Millisecond))
}

// logShims logs what a shim costs.
func logShims(t *testing.T, namespace string) {
	t.Helper()
	sums, count := map[string]int{}, 0
	for _, pid := range shims(namespace) {
		data, err := os.ReadFile("/proc/" + pid + "/smaps_rollup")
		if err != nil {
			continue
		}
		count++
		for line := range strings.Lines(string(data)) {
			var name string
			var kib int
			if _, err := fmt.Sscanf(line, "%s %d kB", &name, &kib); err == nil {
				sums[name] += kib
			}
		}
	}
	if count > 0 {
		t.Logf("%d shims: PSS %d KiB each, of that anonymous %d, file %d", count, sums["Pss:"]/count, sums["Pss_Anon:"]/count, sums["Pss_File:"]/count)
	}
}

// BenchmarkContainer tells what the life of a container costs in processor time,
// of all processes that are started for it: run it behind a test that makes the
// image, -run TestRunsATask -bench Container. It needs version 1 of control
// groups.
func BenchmarkContainer(b *testing.B) {
	if tiny.image == "" {
		b.Skip("run it behind a test: -run TestRunsATask -bench Container")
	}
	r, spec := shared.runtime, swarm.TaskSpec{Image: tiny.image, Manifest: tiny.digest}
	account := newAccount(b, r.config.Namespace)
	var started, stopped time.Duration
	for b.Loop() {
		before := account.used(b)
		id := swarm.TaskID("bench/web." + chance())
		if err := r.Create(b.Context(), Container{ID: id, Spec: spec, Service: "bench/web"}); err != nil {
			b.Fatal(err)
		}
		if _, err := r.Start(b.Context(), id); err != nil {
			b.Fatal(err)
		}
		between := account.used(b)
		if err := r.Stop(b.Context(), id, "KILL", 10*time.Second); err != nil {
			b.Fatal(err)
		}
		if err := r.Remove(b.Context(), id); err != nil {
			b.Fatal(err)
		}
		started, stopped = started+between-before, stopped+account.used(b)-between
	}
	b.ReportMetric(float64(started.Microseconds())/1000/float64(b.N), "cpu-ms/start")
	b.ReportMetric(float64(stopped.Microseconds())/1000/float64(b.N), "cpu-ms/stop")
}

// BenchmarkProbe reports the CPU time of a health check that does nothing, in all processes. It has the same
// needs as BenchmarkContainer.
func BenchmarkProbe(b *testing.B) {
	if tiny.image == "" {
		b.Skip("run it behind a test: -run TestRunsATask -bench Probe")
	}
	r, id := shared.runtime, swarm.TaskID("bench/web."+chance())
	account := newAccount(b, r.config.Namespace)
	if err := r.Create(b.Context(), Container{ID: id, Spec: swarm.TaskSpec{Image: tiny.image, Manifest: tiny.digest}, Service: "bench/web"}); err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := errors.Join(r.Stop(b.Context(), id, "KILL", 10*time.Second), r.Remove(b.Context(), id)); err != nil {
			b.Error(err)
		}
	}()
	if _, err := r.Start(b.Context(), id); err != nil {
		b.Fatal(err)
	}
	before := account.used(b)
	for b.Loop() {
		if code, output, err := r.Probe(b.Context(), id, []string{"/bin/sh", "-c", ":"}, time.Minute); code != 0 || err != nil {
			b.Fatalf("exit %d, %q, %v", code, output, err)
		}
	}
	b.ReportMetric(float64((account.used(b)-before).Microseconds())/1000/float64(b.N), "cpu-ms/probe")
}

// account is a control group that holds this process and what it starts, beside
// the containers' own.
type account struct{ files []string }

func newAccount(b *testing.B, namespace string) account {
	const root = "/sys/fs/cgroup/cpuacct/"
	own := root + "gitswarm-bench-" + namespace
	if err := os.Mkdir(own, 0o755); err != nil {
		b.Skip(err)
	}
	pid := []byte(strconv.Itoa(os.Getpid()))
	if err := os.WriteFile(own+"/cgroup.procs", pid, 0); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := errors.Join(os.WriteFile(root+"cgroup.procs", pid, 0), eventually(func() error { return os.Remove(own) })); err != nil {
			b.Error(err)
		}
	})
	return account{[]string{own + "/cpuacct.usage", root + "gitswarm/" + namespace + "/cpuacct.usage"}}
}

func (a account) used(b *testing.B) (sum time.Duration) {
	for _, file := range a.files {
		text, err := os.ReadFile(file)
		if err != nil {
			b.Fatal(err)
		}
		nanoseconds, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			b.Fatal(err)
		}
		sum += time.Duration(nanoseconds)
	}
	return sum
}
