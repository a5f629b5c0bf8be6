// Command logs measures a search of the logs on three nodes, paired with zstdgrep on the same files,
// and what happens to a service that logs 10 MB/s on a disk that is almost full.
//
// It prints tables in Markdown. It fails if a result is wrong, but judges no time. It needs root and
// zstdgrep.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

var (
	size     = flag.Int("size", 1000, "`MB` of logs to search, on all nodes together")
	rounds   = flag.Int("rounds", 5, "times that each search runs")
	duration = flag.Duration("duration", 30*time.Second, "how long the noisy service logs")
	binary   = flag.String("binary", "", "absolute `path` of the gitswarm binary to measure (default: build it)")
)

func main() {
	flag.Parse()
	narrator.Main("bench logs", func(ctx context.Context, out io.Writer) (err error) {
		l, err := lab.NewWithBinary(ctx, io.Discard, *binary)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, l.Close()) }()
		fmt.Fprintf(out, "%d cores, load %s at the start; medians (min–max)\n\n", runtime.NumCPU(), stats.Load())
		if err := withCluster(l, 3, func(c *cluster) error { return c.measureSearch(ctx, out) }); err != nil {
			return err
		}
		return withCluster(l, 1, func(c *cluster) error { return c.measureNoisyService(ctx, out) })
	})
}

type cluster struct{ *lab.Cluster }

func withCluster(l *lab.Lab, nodes int, measure func(*cluster) error) error {
	c, err := l.NewCluster(nodes)
	if err != nil {
		return err
	}
	return errors.Join(measure(&cluster{c}), c.Close())
}

// start forms the cluster, and runs the named services of the stack shop on every node.
func (c *cluster) start(ctx context.Context, services ...string) error {
	for _, h := range c.Hosts {
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.Form(1, lab.Typed(ctx)), c.PushApp("v1")); err != nil {
		return err
	}
	repo, url, err := c.NewRepo("repo")
	if err != nil {
		return err
	}
	compose := "services:\n"
	for _, name := range services {
		compose += fmt.Sprintf("  %s: {image: '%s/app:v1', hostname: %[1]s, deploy: {mode: global, update_config: {monitor: 0s}}}\n", name, c.Registry)
	}
	if err := repo.Write(map[string]string{"shop/compose.yaml": compose}); err != nil {
		return err
	}
	if _, err := repo.Push("begin"); err != nil {
		return err
	}
	if _, err := c.run(ctx, "source", "add", "--repo", url, "--branch", "main", "--yes"); err != nil {
		return err
	}
	_, err = c.run(ctx, "status", "--wait", "--timeout", "3m")
	return err
}

func (c *cluster) run(ctx context.Context, args ...string) (string, error) {
	return lab.Typed(ctx)(c.Hosts[0], args...)
}

// stdout opens the pipe to which a service's container on a host writes its output.
func stdout(h *lab.Host, service string) (*os.File, error) {
	containers, err := h.Containers()
	for _, container := range containers {
		if pid, _, _ := strings.Cut(container.ID, ":"); container.Hostname == service {
			return os.OpenFile("/proc/"+pid+"/fd/1", os.O_WRONLY, 0)
		}
	}
	return nil, errors.Join(fmt.Errorf("%s does not run on %s", service, h.Name), err)
}

// daemonCPU returns the CPU time that the daemons have used.
func (c *cluster) daemonCPU() (sum time.Duration) {
	for _, h := range c.Hosts {
		cpu, _ := harness.CPUTime(h.PID()) // a daemon that has exited fails the next command
		sum += cpu
	}
	return sum
}
