// Command benchimages rolls out a large image to five nodes that share layers, and to five nodes of a
// baseline build that each pull from the registry. It also compares the memory of their idle daemons.
//
// It prints a table in Markdown and judges no figure. It needs root, and disk space for 45 times the
// size of the image.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	nodes   = 5
	layers  = 5
	idleFor = 20 * time.Second
)

type options struct {
	size, bandwidth  int64
	binary, baseline string
}

func main() {
	var o options
	flag.Int64Var(&o.size, "size", 500, "megabytes of random data in the image")
	flag.Int64Var(&o.bandwidth, "bandwidth", 500, "Mbit/s of the throttled registry, for all nodes together")
	flag.StringVar(&o.binary, "binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	flag.StringVar(&o.baseline, "baseline", "", "absolute path of a gitswarm binary that does not share layers (required)")
	flag.Parse()

	narrator.Main("benchimages", func(ctx context.Context, out io.Writer) error { return run(ctx, out, o) })
}

// A side is the cluster of one build: a manager and four workers.
type side struct {
	*lab.Cluster
	repo *lab.Repo
}

func run(ctx context.Context, out io.Writer, o options) (err error) {
	if o.baseline == "" {
		return errors.New("-baseline is required")
	}
	l, err := lab.NewWithBinary(ctx, io.Discard, o.binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	var sides [2]side
	for i, binary := range []string{l.Bin, o.baseline} {
		if sides[i].Cluster, err = l.NewCluster(nodes); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, sides[i].Close()) }()
		// Resident memory depends on how a binary got into the page cache, so both run from new copies.
		dir := filepath.Join(l.Dir, fmt.Sprint("bin", i))
		if err := copyBinaries(binary, dir); err != nil {
			return err
		}
		if err := sides[i].form(ctx, filepath.Join(dir, "gitswarm")); err != nil {
			return err
		}
	}

	fmt.Fprintf(out, "%d nodes on %d cores, load %s at the start\n\n", nodes, runtime.NumCPU(), stats.Load())
	fmt.Fprintln(out, "| what | this build | baseline | ratio | goal |\n|---|---|---|---|---|")
	if err := compareMemory(ctx, out, sides); err != nil {
		return err
	}
	for _, s := range sides { // afterwards, the nodes lack only the layers of random data
		if err := s.PushApp("v1"); err != nil {
			return err
		}
		if _, err := s.rollOut(ctx, "warm-up", s.Registry+"/app:v1"); err != nil {
			return err
		}
	}
	for _, bandwidth := range []int64{0, o.bandwidth} {
		if err := compareRollouts(ctx, out, sides, o.size, bandwidth); err != nil {
			return err
		}
	}
	return nil
}

func copyBinaries(gitswarm, dir string) error {
	err := os.Mkdir(dir, 0o755)
	for name, from := range map[string]string{"gitswarm": gitswarm, "gitswarm-shim": filepath.Join(filepath.Dir(gitswarm), "gitswarm-shim")} {
		data, readErr := os.ReadFile(from)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, name), data, 0o755))
	}
	return err
}

func row(out io.Writer, what, format string, values [2]float64, goal string) {
	fmt.Fprintln(out, stats.Row(what, fmt.Sprintf(format, values[0]), fmt.Sprintf(format, values[1]), fmt.Sprintf("%.2f", values[0]/values[1]), goal))
}

func (s *side) form(ctx context.Context, binary string) (err error) {
	s.Bin = binary
	for _, h := range s.Hosts {
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
	}
	if err := s.Form(1, lab.Typed(ctx)); err != nil {
		return err
	}
	var url string
	if s.repo, url, err = s.NewRepo("repo"); err != nil {
		return err
	}
	if _, err := s.repo.Push("begin"); err != nil {
		return err
	}
	_, err = lab.Typed(ctx)(s.Hosts[0], "source", "add", "--repo", url, "--branch", "main", "--yes")
	return err
}

func compareMemory(ctx context.Context, out io.Writer, sides [2]side) error {
	if err := sleep.For(ctx, idleFor); err != nil {
		return err
	}
	for _, field := range []string{"Rss", "Anonymous"} {
		var manager, worker [2]float64
		for i, s := range sides {
			for n, h := range s.Hosts {
				switch used, err := megabytes(h.PID(), field); {
				case err != nil:
					return err
				case n == 0:
					manager[i] = used
				default:
					worker[i] += used / (nodes - 1)
				}
			}
		}
		row(out, "idle manager: "+field, "%.1f MB", manager, "no growth")
		row(out, "idle worker, mean: "+field, "%.1f MB", worker, "no growth")
	}
	return nil
}

func megabytes(pid int, field string) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(text), "\n"+field+":")
	var kib float64
	_, err = fmt.Sscan(value, &kib)
	return kib * 1024 / 1e6, err
}

func compareRollouts(ctx context.Context, out io.Writer, sides [2]side, megabytes, bandwidth int64) error {
	tag, registry := fmt.Sprint("at", bandwidth), fmt.Sprintf("registry at %d Mbit/s", bandwidth)
	if bandwidth == 0 {
		registry = "unthrottled registry"
	}
	size := megabytes * 1e6
	if _, err := lab.PushLargeApp(tag, layers, size/layers, sides[0].Cluster, sides[1].Cluster); err != nil {
		return err
	}
	var seconds, traffic [2]float64
	for i, s := range sides {
		meter, err := s.MeterRegistry(ctx, float64(bandwidth)*1e6/8)
		if err != nil {
			return err
		}
		took, err := s.rollOut(ctx, tag, meter.Address+"/app:"+tag)
		if meter.Stop(); err != nil {
			return err
		}
		seconds[i], traffic[i] = took.Seconds(), float64(meter.Sent.Load())/float64(size)
	}
	row(out, fmt.Sprintf("%s: rollout of %d MB", registry, size/1e6), "%.1f s", seconds, "ratio ≤ 1")
	row(out, registry+": sent, in image sizes", "%.2f", traffic, "≤ 1.1")
	return nil
}

// rollOut measures the time from the push of a new stack until it runs on every node.
func (s *side) rollOut(ctx context.Context, stack, image string) (time.Duration, error) {
	compose := fmt.Sprintf("services:\n  web:\n    image: %s\n    deploy: {mode: global, update_config: {monitor: 0s, parallelism: 0}}\n", image)
	if err := s.repo.Write(map[string]string{stack + "/compose.yaml": compose}); err != nil {
		return 0, err
	}
	syscall.Sync() // an unpack flushes the file system, and must not pay for earlier writes
	commit, err := s.repo.Push(stack)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	_, err = lab.Typed(ctx)(s.Hosts[0], "status", "--wait", "--revision", commit, "--timeout", "3m")
	return time.Since(began), err
}
