package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// buildPart is the name of this benchmark. It runs alone, because the others keep Docker from pulling.
const buildPart = "build"

const (
	buildStack = "s0"

	// Both sides' replicas use the hosts' network, so they need different ports.
	ourAppPort   = 8081
	theirAppPort = 8082
)

// buildSources returns an application whose dependencies are cached and whose one line of code is
// given. Compiling it takes no time, so the benchmark measures what the tools add.
func buildSources(registry, code string) map[string]string {
	return map[string]string{
		buildStack + "/main.txt": code + "\n",
		buildStack + "/Dockerfile": fmt.Sprintf(`FROM %[1]s/base:1 AS build
COPY main.txt /src/
RUN sort /src/main.txt > /page

FROM %[1]s/base:1
RUN head -c 20000000 /dev/urandom > /dependencies
COPY --from=build /page /page
`, registry),
	}
}

// buildCompose returns the Compose file for either side. A health check that passes publishes the
// built page as /tmp/healthy, so that a client can tell when a replica of a version became healthy.
func buildCompose(image, network string, port int) string {
	return fmt.Sprintf(`version: "3.8"
services:
  app:
    %s
    %s
    environment: [APP_PORT=%d]
    stop_grace_period: 2s
    healthcheck: {test: "/app health && cp /page /tmp/healthy", interval: 500ms, timeout: 5s, retries: 10}
    deploy:
      replicas: %d
      endpoint_mode: dnsrr
      placement: {constraints: [node.role == manager], max_replicas_per_node: 1}
      update_config: {parallelism: 1, delay: 0s, monitor: 0s, failure_action: rollback, order: stop-first}
`, image, network, port, managers)
}

// prepareBuild commits the code. The returned function pushes it and waits.
func (g *gitswarm) prepareBuild(code string) (func(context.Context) error, error) {
	files := buildSources(g.cluster.Registry, code)
	files[buildStack+"/compose.yaml"] = buildCompose("build: .", "network_mode: host", ourAppPort)
	if err := g.repo.Write(files); err != nil {
		return nil, err
	}
	commit, err := g.repo.Commit("change the code")
	return func(ctx context.Context) error {
		if err := g.repo.Send(); err != nil {
			return err
		}
		_, err := lab.Typed(ctx)(g.cluster.Hosts[0], "status", "--wait", "--revision", commit, "--timeout", "170s")
		return err
	}, err
}

// prepareBuild writes the code on a manager. The returned function builds it there with BuildKit,
// pushes the image and deploys it.
func (d *docker) prepareBuild(code string) (func(context.Context) error, error) {
	h, image := d.cluster.Hosts[0], d.cluster.Registry+"/built:"+code
	dir := filepath.Join(h.Dir, buildStack)
	files := buildSources(d.cluster.Registry, code)
	files[buildStack+"/compose.yaml"] = buildCompose("image: "+image, "networks: [host]", theirAppPort) +
		"networks: {host: {name: host, external: true}}\n"
	client := "/usr/bin/docker" // Debian's needs no buildx plugin, unlike a newer one in PATH
	if d.engine != "" {
		client = "docker"
	}
	err := os.MkdirAll(dir, 0o700)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(h.Dir, name), []byte(text), 0o600))
	}
	return func(ctx context.Context) error {
		for _, args := range [][]string{
			{"build", "--quiet", "--tag", image, dir},
			{"push", "--quiet", image},
			{"stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(dir, "compose.yaml"), buildStack},
		} {
			start := time.Now()
			if _, err := h.Exec(ctx, append([]string{"env", "DOCKER_BUILDKIT=1", client, "-H", "unix:///run/docker.sock"}, args...)...); err != nil {
				return err
			}
			note("  docker %s: %d ms", args[0], time.Since(start).Milliseconds())
		}
		return nil
	}, err
}

// builds measures from a one-line code change to three healthy replicas, with warm caches.
func (s *stage) builds(ctx context.Context) error {
	if s.o.only != buildPart {
		return errors.New("this benchmark runs alone: use -only " + buildPart)
	}
	if s.docker == nil {
		return errors.New("builds are only compared with Docker: leave out -baseline")
	}
	if err := s.cluster.PushBase(ctx, "base:1"); err != nil {
		return err
	}
	// With a local base image, Docker's builds do not ask the registry, just as gitswarm's do not.
	if _, err := s.docker.cli(ctx, s.cluster.Hosts[0], "pull", "--quiet", s.cluster.Registry+"/base:1"); err != nil {
		return err
	}
	release := func(w *watched) (time.Duration, error) { return s.release(ctx, w) }
	note("building and deploying the first version")
	for _, w := range []*watched{s.ours, s.theirs} {
		if _, err := release(w); err != nil {
			return fmt.Errorf("deploy the first version with %T: %w", w.side, err)
		}
	}
	const what = "one-line code change → three healthy replicas"
	ours, theirs, err := s.rounds(what, release)
	if err == nil {
		s.pair(what, ours, theirs, "≤ 0.5×")
	}
	return err
}

// release deploys new code, and returns how long it took until it was healthy on every manager.
func (s *stage) release(ctx context.Context, w *watched) (time.Duration, error) {
	code, port := s.name(), theirAppPort
	if w == s.ours {
		port = ourAppPort
	}
	apply, err := w.prepareBuild(code)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began, done := begun(ctx, func(ctx context.Context) error {
		err := apply(ctx)
		if err != nil {
			cancel()
		}
		return err
	})
	client := s.cluster.Client()
	for _, h := range s.cluster.Hosts[:managers] {
		for {
			page, err := lab.Get(ctx, client, fmt.Sprintf("http://%s:%d/file/tmp/healthy", h.Address, port))
			if err == nil && page == code {
				break
			}
			if sleep.For(ctx, glance) != nil {
				return 0, errors.Join(fmt.Errorf("%s serves %q, want %q", h.Name, page, code), err, <-done)
			}
		}
	}
	took := time.Since(began)
	return took, <-done
}
