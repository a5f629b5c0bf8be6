// Command preview measures how long a one-line commit takes to reach its URL as a new preview, paired with
// the same commit on the tracked branch. Production's build is cached, and its dependency step is slow.
//
// It judges no figure, and needs root. Its temporary directory must be on a disk, not in memory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	host         = "shop.example.org"
	page         = "shop/index.html"
	pollInterval = 20 * time.Millisecond
	roundTimeout = 3 * time.Minute

	composeFile = `services:
  web:
    build: .
    healthcheck: {test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:8080/"]}
    stop_grace_period: 1s
    x-gitswarm: {http: {host: "http://` + host + `", port: 8080}}
`
	dockerfile = `FROM %s/base:1
COPY dependencies.txt /
RUN sleep %d && mkdir /deps && for i in $(seq %d); do head -c 1048576 /dev/urandom >/deps/$i; done
COPY index.html /www/
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
`
)

type options struct {
	rounds, megabytes int
	install, pause    time.Duration
	binary            string
	events            bool
}

func main() {
	var o options
	flag.IntVar(&o.rounds, "rounds", 5, "number of commits")
	flag.IntVar(&o.megabytes, "size", 100, "size of the dependencies in MiB")
	flag.DurationVar(&o.install, "install", 20*time.Second, "duration of the dependency step")
	flag.DurationVar(&o.pause, "pause", 20*time.Second, "time between a deployment and the next push")
	flag.StringVar(&o.binary, "binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	flag.BoolVar(&o.events, "events", false, "print the cluster's events at the end")
	flag.Parse()
	narrator.Main("preview", func(ctx context.Context, out io.Writer) error { return run(ctx, out, o) })
}

func run(ctx context.Context, out io.Writer, o options) (err error) {
	l, err := lab.NewWithBinary(ctx, io.Discard, o.binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if err := l.InstallBuilder(ctx); err != nil {
		return err
	}
	cluster, err := l.NewCluster(1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	s := &site{Cluster: cluster, node: cluster.Hosts[0], cli: lab.Typed(ctx), pause: o.pause}
	if err := s.start(ctx, o); err != nil {
		return fmt.Errorf("deploy production: %w", err)
	}

	fmt.Fprintf(out, "%d rounds, %d cores, load %s at the start; medians (min–max)\n\n", o.rounds, runtime.NumCPU(), stats.Load())
	var previews, production stats.Samples
	for round := range o.rounds {
		if err := s.measure(ctx, fmt.Sprint("pr-", round+1), &previews, &production); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	fmt.Fprintln(out, stats.Row("dependencies", "new preview", "tracked branch", "ratio (target: at most 1.5)"))
	fmt.Fprintln(out, "|---|---|---|---|")
	fmt.Fprintln(out, stats.Row(fmt.Sprintf("%d MiB, %s", o.megabytes, o.install),
		previews.Text("ms"), production.Text("ms"), previews.Over(production).Text("×")))
	if o.events {
		events, _ := s.node.Run(ctx, "events", "-n", "200", "-o", "json")
		fmt.Fprintln(out, events)
	}
	return nil
}

// site is one node that builds and serves.
type site struct {
	*lab.Cluster
	node *lab.Host
	repo *lab.Repo
	cli  lab.Typist

	pause  time.Duration
	source string
}

func (s *site) start(ctx context.Context, o options) (err error) {
	var url string
	if s.repo, url, err = s.NewRepo("repo"); err != nil {
		return err
	}
	err = errors.Join(s.PushBase(ctx, "base:1"), s.node.StartDaemon(ctx), s.Form(1, s.cli), s.repo.Write(map[string]string{
		"gitswarm.yaml":         "previews: {host: \"{name}.{host}\", open: true}\n",
		"shop/compose.yaml":     composeFile,
		"shop/Dockerfile":       fmt.Sprintf(dockerfile, s.Registry, int(o.install.Seconds()), o.megabytes),
		"shop/dependencies.txt": "framework 1.0\n",
		page:                    "first\n",
	}))
	if err != nil {
		return err
	}
	commit, err := s.repo.Push("first")
	if err != nil {
		return err
	}
	added, err := s.cli(s.node, "source", "add", "--repo", url, "--branch", "main", "--poll", "1h", "--yes")
	if err != nil {
		return err
	}
	s.source = regexp.MustCompile(`src-\w+`).FindString(added)
	_, err = s.cli(s.node, "status", "--wait", "--revision", commit)
	return err
}

// measure deploys one commit as a new preview, and then on the tracked branch. Each side pushes and runs one
// command, which stands for the forge's webhook. The preview goes first, so it cannot use production's image.
func (s *site) measure(ctx context.Context, name string, previews, production *stats.Samples) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	text := "page of " + name + "\n"

	s.rest(ctx)
	start := time.Now()
	commit, err := s.repo.Propose(name, "change one line", map[string]string{page: text})
	if err != nil {
		return err
	}
	if err := s.deploy(ctx, name+"."+host, text, "preview", "apply", "--name", name, "--ref", name); err != nil {
		return err
	}
	previews.Add(time.Since(start))
	if _, err := s.cli(s.node, "preview", "rm", name); err != nil {
		return err
	}

	s.rest(ctx)
	start = time.Now()
	if output, err := exec.CommandContext(ctx, "git", "-C", s.repo.Work, "merge", "--ff-only", commit).CombinedOutput(); err != nil {
		return fmt.Errorf("merge %s: %w: %s", name, err, output)
	}
	if err := s.repo.Send(); err != nil {
		return err
	}
	if err := s.deploy(ctx, host, text, "source", "sync", s.source); err != nil {
		return err
	}
	production.Add(time.Since(start))
	_, err = s.cli(s.node, "status", "--wait", "--revision", commit)
	return err
}

// rest leaves the node time to prepare the next preview's cache.
func (s *site) rest(ctx context.Context) {
	_ = sleep.For(ctx, s.pause) // the next step reports a cancellation
	harness.AwaitIdle()
}

// deploy runs a command, and returns as soon as a domain responds with the text.
func (s *site) deploy(ctx context.Context, domain, text string, command ...string) error {
	if _, err := s.cli(s.node, command...); err != nil {
		return err
	}
	client := s.Client()
	defer client.CloseIdleConnections()
	for {
		got, err := s.get(ctx, client, domain)
		if got == text {
			return nil
		}
		if sleep.For(ctx, pollInterval) != nil {
			return fmt.Errorf("%s responds with %q (error: %w)", domain, strings.TrimSpace(got), errors.Join(err, ctx.Err()))
		}
	}
}

func (s *site) get(ctx context.Context, client *http.Client, domain string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.node.Address+"/", nil)
	if err != nil {
		return "", err
	}
	req.Host = domain
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}
