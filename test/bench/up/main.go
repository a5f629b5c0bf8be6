// Command up compares `gitswarm up` with `docker compose up --wait` on examples/shop. Each runs on its
// own lab host, with its daemon started and all images present.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

var (
	rounds  = flag.Int("rounds", 7, "measurements per scenario and side")
	compose = flag.String("compose", "docker-compose", "`path` of Docker Compose")
	binary  = flag.String("binary", "", "`path` of a gitswarm binary to use instead of building one")
)

// A side is a host and the shell lines that start and remove the project there.
type side struct {
	host          *lab.Host
	dir, up, down string
}

func main() {
	lab.WipeIfAsked()
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "bench up:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	l, err := lab.NewWithBinary(ctx, io.Discard, *binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	c, err := l.NewCluster(2)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	dir := filepath.Join(c.Hosts[0].Dir, "shop")
	ours := side{c.Hosts[0], dir, "gitswarm up", "gitswarm down"}
	theirs := side{c.Hosts[1], dir, *compose + " up --wait", *compose + " down"}
	// Docker before version 25 ignores start_interval, and would wait 10 s for each health check.
	const prepare = "echo DB_PASSWORD=benchmark >.env && sed -i 's/interval: 10s/interval: 1s/' compose.yaml"
	err = errors.Join(l.InstallBuilder(ctx), c.CopyShop(ctx, dir), ours.shell(ctx, prepare),
		ours.host.StartDaemon(ctx), startDocker(ctx, theirs, c.Registry))
	if err != nil {
		return err
	}
	return compare(ctx, [2]side{ours, theirs})
}

// startDocker also builds the image, so that Compose needs no buildx plugin.
func startDocker(ctx context.Context, s side, registry string) error {
	h := s.host
	_, err := h.Spawn("dockerd", nil, "dockerd", "--data-root", filepath.Join(h.Dir, "docker"), "--insecure-registry", registry,
		"--cgroup-parent", strings.TrimPrefix(h.GroupsOf(""), "/sys/fs/cgroup")) // which the lab removes
	if err == nil {
		err = lab.Poll(ctx, time.Minute, "dockerd responds", func() bool { return s.shell(ctx, "docker version") == nil })
	}
	if err != nil {
		return err
	}
	return s.shell(ctx, "docker build --network none --tag shop-web web")
}

func compare(ctx context.Context, sides [2]side) error {
	for _, s := range sides {
		if err := s.shell(ctx, s.up); err != nil { // pulls and builds
			return err
		}
	}
	fmt.Printf("%d rounds, %d cores, load %s; medians (min–max)\n\n", *rounds, runtime.NumCPU(), stats.Load())
	fmt.Println("| up | gitswarm | Docker Compose | ratio |\n|---|---|---|---|")
	for _, scenario := range []struct{ name, before string }{
		{"after `down -v`", "%s -v"}, {"after `down`", "%s"}, {"already running", ": %s"},
	} {
		var samples [2]stats.Samples
		for turn := range 2 * *rounds {
			i := (turn + turn/2) % 2 // each side goes first in every other round
			took, err := sides[i].measure(ctx, fmt.Sprintf(scenario.before, sides[i].down))
			if err != nil {
				return err
			}
			samples[i].Add(took)
		}
		fmt.Println(stats.Row(scenario.name, samples[0].Text("ms"), samples[1].Text("ms"), stats.Ratio(samples[0], samples[1])))
	}
	return errors.Join(sides[0].shell(ctx, sides[0].down), sides[1].shell(ctx, sides[1].down))
}

// measure times one `up`. The first request after it must be answered from the database.
func (s side) measure(ctx context.Context, before string) (time.Duration, error) {
	if err := s.shell(ctx, before); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := s.shell(ctx, s.up); err != nil {
		return 0, err
	}
	return time.Since(start), s.shell(ctx, "curl -fsS http://127.0.0.1:8080 | grep Orders")
}

func (s side) shell(ctx context.Context, line string) error {
	// /run is the lab host's own, so this never reaches a Docker engine of the real machine.
	if output, exit := s.host.Shell(ctx, s.dir, "export DOCKER_HOST=unix:///run/docker.sock; "+line, nil); exit != 0 {
		return fmt.Errorf("%s: exit code %d\n%s", line, exit, output)
	}
	return nil
}
