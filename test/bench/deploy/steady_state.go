package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// settleTime is the delay between startup and measurement. The garbage collectors of the daemon and
// the shims keep releasing memory for a while after the containers start.
const settleTime = time.Minute

// steadyState measures the resource usage of a node with many idle single-container stacks. As a
// baseline, it measures containers that run directly on containerd over the same period. No
// container has a health check, because the check's own processes would dominate the cost.
func (s *stage) steadyState(ctx context.Context) error {
	g, metrics, err := s.startIdleStacks(ctx)
	if err != nil {
		return err
	}
	defer g.Close() //nolint:errcheck // closing the lab reports any leftovers
	note("measuring steady state for %s with %d stacks", s.o.rest, s.o.containers)
	if err := sleep.For(ctx, settleTime); err != nil {
		return err
	}

	sides := []struct {
		name string
		pids func() ([]int, error)
	}{
		{"the daemon", func() ([]int, error) { return []int{g.Daemon().PID()}, nil }},
		{"`gitswarm proxy`", func() ([]int, error) { return findProcesses(g.Bin, "proxy") }},
		{"all shims", func() ([]int, error) { return findProcesses(filepath.Join(g.Dir, "data", "bin"), "-namespace") }},
		{"containerd, driven directly", func() ([]int, error) { return []int{os.Getpid()}, nil }},
	}
	before := make([]usage, len(sides))
	for i, side := range sides {
		pids, err := side.pids()
		if err != nil {
			return err
		}
		if before[i], err = usageOf(pids); err != nil {
			return err
		}
	}
	if err := sleep.For(ctx, s.o.rest); err != nil {
		return err
	}
	after := make([]usage, len(sides))
	for i := range slices.Backward(sides) { // this process first, to exclude the cost of sampling the others
		if after[i], err = usageOf(before[i].pids); err != nil {
			return err
		}
	}
	s.steadyStateHeader()
	for i, side := range sides {
		s.steadyStateRow(side.name, before[i], after[i])
	}
	count, err := goroutines(ctx, metrics)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "\nThe daemon has %d goroutines.\n", count)
	return nil
}

// steadyStateHeader prints the header of the results table.
func (s *stage) steadyStateHeader() {
	fmt.Fprintf(s.out, "%d single-container stacks, over %s; %d cores, load %s\n\n", s.o.containers, s.o.rest, runtime.NumCPU(), stats.Load())
	fmt.Fprintln(s.out, "| what | processor time | context switches | descriptors | threads | PSS |")
	fmt.Fprintln(s.out, "|---|---|---|---|---|---|")
}

func (s *stage) steadyStateRow(name string, before, after usage) {
	seconds := after.at.Sub(before.at).Seconds()
	s.row(name,
		stats.Short(100*(after.cpu-before.cpu).Seconds()/seconds)+" % of a core",
		stats.Short(float64(after.switches-before.switches)/seconds)+"/s",
		strconv.Itoa(after.files), strconv.Itoa(after.threads), stats.Short(after.pss)+" MB")
}

// startIdleStacks starts the baseline containers and a daemon whose repository has many
// single-container stacks. Once all are running, it returns the daemon and its metrics address.
func (s *stage) startIdleStacks(ctx context.Context) (g *side, metrics string, err error) {
	tag, err := s.image()
	if err != nil {
		return nil, "", err
	}
	note("starting %d containers directly on containerd", s.o.beside)
	spec, err := s.direct.spec(ctx, tag)
	if err != nil {
		return nil, "", err
	}
	if err := s.direct.start(ctx, spec, s.o.beside); err != nil {
		return nil, "", err
	}

	note("deploying %d stacks", s.o.containers)
	metrics, err = lab.FreeAddress()
	if err != nil {
		return nil, "", err
	}
	if g, err = s.begin(ctx, "--metrics-listen", metrics); err != nil {
		return nil, "", err
	}
	files := make(map[string]string, s.o.containers)
	for i := range s.o.containers {
		files[fmt.Sprintf("stack-%04d/compose.yaml", i)] = stack(s.lab.Registry, tag, 1, "")
	}
	if err = g.repo.Write(files); err == nil {
		_, err = g.repo.Push("many stacks")
	}
	if err == nil {
		err = g.find(ctx, s.o.containers)
	}
	if err != nil {
		g.Close() //nolint:errcheck // the original error is more useful
		return nil, "", err
	}
	return g, metrics, nil
}

// goroutines returns the goroutine count from the daemon's metrics endpoint.
func goroutines(ctx context.Context, metrics string) (int, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+metrics+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, fmt.Errorf("fetch daemon metrics: %w", err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, fmt.Errorf("fetch daemon metrics: %w", err)
	}
	_, rest, _ := strings.Cut(string(text), "\ngo_goroutines ")
	line, _, _ := strings.Cut(rest, "\n")
	return strconv.Atoi(line)
}
