// Command benchmounts deploys a large directory of a repository to three nodes, and then changes one of
// its files. It reports the time, the bytes that a worker receives, and the leader's memory.
//
// It prints a table in Markdown and judges no figure. It needs root, and disk space for eight times the
// largest directory.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const nodes = 3

func main() {
	trees := flag.String("trees", "5000x20000,50000x2000,50000x20000,100000x10000", "directories to deploy, as FILESxBYTES")
	binary := flag.String("binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	flag.Parse()
	narrator.Main("benchmounts", func(ctx context.Context, out io.Writer) (err error) {
		l, err := lab.NewWithBinary(ctx, io.Discard, *binary)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, l.Close()) }()
		fmt.Fprintf(out, "%d nodes on %d cores, load %s at the start\n\n", nodes, runtime.NumCPU(), stats.Load())
		fmt.Fprintln(out, "| directory | commit | until healthy | received by a worker | leader's peak memory |\n|---|---|---|---|---|")
		for text := range strings.SplitSeq(*trees, ",") {
			var b bench
			if _, err := fmt.Sscanf(text, "%dx%d", &b.files, &b.size); err != nil {
				return fmt.Errorf("-trees %s: %w", text, err)
			}
			if err := b.run(ctx, l, out); err != nil {
				return err
			}
		}
		return nil
	})
}

// A bench is one directory in a cluster of its own.
type bench struct {
	*lab.Cluster
	repo        *lab.Repo
	files, size int
}

func (b *bench) run(ctx context.Context, l *lab.Lab, out io.Writer) (err error) {
	if b.Cluster, err = l.NewCluster(nodes); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	if err := b.form(ctx); err != nil {
		return err
	}
	for i := range b.files {
		if err := b.writeFile(i); err != nil {
			return err
		}
	}
	if err := b.deploy(ctx, out, "all files", b.files-1); err != nil {
		return err
	}
	if err := b.writeFile(b.files / 2); err != nil {
		return err
	}
	return b.deploy(ctx, out, "one file", b.files/2)
}

// form starts a cluster that already runs the service, so that only the directory is new afterwards.
func (b *bench) form(ctx context.Context) (err error) {
	for _, h := range b.Hosts {
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
	}
	if err := cmp.Or(b.Form(1, lab.Typed(ctx)), b.PushApp("v1")); err != nil {
		return err
	}
	var url string
	if b.repo, url, err = b.NewRepo("repo"); err != nil {
		return err
	}
	compose := "services:\n  web:\n    image: " + b.Registry + "/app:v1\n    volumes: [\"./site:/site:ro\"]\n    stop_grace_period: 100ms\n" +
		"    deploy: {mode: global, update_config: {monitor: 0s, parallelism: 0}}\n"
	if err := b.repo.Write(map[string]string{"shop/compose.yaml": compose, "shop/site/index.html": "hello"}); err != nil {
		return err
	}
	if _, err := b.repo.Push("begin"); err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(b.Hosts[0], "source", "add", "--repo", url, "--branch", "main", "--yes"); err != nil {
		return err
	}
	_, err = lab.Typed(ctx)(b.Hosts[0], "status", "--wait", "--timeout", "2m")
	return err
}

func fileName(i int) string { return fmt.Sprintf("site/d%03d/file%06d", i/200, i) }

func (b *bench) writeFile(i int) error {
	data := make([]byte, b.size)
	_, _ = rand.Read(data) // never fails
	return b.repo.Write(map[string]string{"shop/" + fileName(i): string(data)})
}

// deploy pushes the work tree, and checks that the container on every node has one of its files.
func (b *bench) deploy(ctx context.Context, out io.Writer, what string, file int) error {
	commit, err := b.repo.Push(what)
	if err != nil {
		return err
	}
	leader, worker := b.Hosts[0], b.Hosts[nodes-1]
	before, err := received(worker)
	if err != nil {
		return err
	}
	began, peak := time.Now(), watchMemory(ctx, leader)
	_, err = lab.Typed(ctx)(leader, "status", "--wait", "--revision", commit, "--timeout", "15m")
	took, memory := time.Since(began), peak()
	after, readErr := received(worker)
	if err := cmp.Or(err, readErr, b.verify(fileName(file))); err != nil {
		return err
	}
	total := float64(b.files * b.size)
	fmt.Fprintln(out, stats.Row(fmt.Sprintf("%d files, %.0f MB", b.files, total/1e6), what, fmt.Sprintf("%.1f s", took.Seconds()),
		fmt.Sprintf("%.2f MB (%.2f%%)", (after-before)/1e6, 100*(after-before)/total), fmt.Sprintf("%.0f MB", memory/1e6)))
	return nil
}

func (b *bench) verify(name string) error {
	want, err := os.ReadFile(b.repo.Work + "/shop/" + name)
	if err != nil {
		return err
	}
	for _, h := range b.Hosts {
		containers, err := h.Containers()
		if err != nil || len(containers) != 1 {
			return errors.Join(fmt.Errorf("%s runs %d containers", h.Name, len(containers)), err)
		}
		pid, _, _ := strings.Cut(containers[0].ID, ":")
		if got, err := os.ReadFile("/proc/" + pid + "/root/" + name); string(got) != string(want) {
			return errors.Join(fmt.Errorf("the container on %s has another %s", h.Name, name), err)
		}
	}
	return nil
}

// received returns the bytes that a host has received from the network.
func received(h *lab.Host) (float64, error) { return field(h, "net/dev", "eth0:") }

func field(h *lab.Host, file, name string) (value float64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", h.PID(), file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), name)
	_, err = fmt.Sscan(rest, &value)
	return value, err
}

// watchMemory samples a daemon's anonymous memory until peak is called, which returns bytes.
func watchMemory(ctx context.Context, h *lab.Host) (peak func() float64) {
	ctx, stop := context.WithCancel(ctx)
	var most float64
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for sleep.For(ctx, 20*time.Millisecond) == nil {
			kib, _ := field(h, "status", "RssAnon:") // a daemon that has exited fails the deployment
			most = max(most, kib*1024)
		}
	})
	return func() float64 {
		stop()
		sampling.Wait()
		return most
	}
}
