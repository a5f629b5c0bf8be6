package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

// site is one node that runs a service and builds.
type site struct {
	*lab.Cluster
	host   *lab.Host
	repo   *lab.Repo
	client *http.Client
}

func (s *site) start(ctx context.Context) (err error) {
	s.client = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: s.Dial, MaxIdleConnsPerHost: 100}}
	var url string
	if s.repo, url, err = s.NewRepo("repo"); err != nil {
		return err
	}
	if err := s.PushSoftware(ctx, "postgres", "redis", "guestbook"); err != nil {
		return err
	}
	run := lab.Typed(ctx)
	if err := errors.Join(s.PushBase(ctx, "base:1"), s.host.StartDaemon(ctx), s.Form(1, run)); err != nil {
		return err
	}
	commit, err := s.push(map[string]string{"shop/compose.yaml": fmt.Sprintf(composeFile, s.Registry)})
	if err != nil {
		return err
	}
	if _, err := run(s.host, "source", "add", "--repo", url, "--branch", "main", "--poll", "1s", "--yes"); err != nil {
		return err
	}
	_, err = run(s.host, "status", "--wait", "--revision", commit)
	return err
}

func (s *site) push(files map[string]string) (commit string, err error) {
	if err := s.repo.Write(files); err != nil {
		return "", err
	}
	return s.repo.Push("next")
}

// startBuild returns when the build's sandbox exists.
func (s *site) startBuild(ctx context.Context, c scenario, disk string) (commit string, err error) {
	_, err = lab.Typed(ctx)(s.host, "cluster", "set", "--build-memory", "1g", "--build-disk", disk, "--build-timeout", c.timeout)
	if err != nil {
		return "", err
	}
	commit, err = s.push(map[string]string{
		"job/compose.yaml": "services: {app: {build: .}}\n",
		"job/Dockerfile":   fmt.Sprintf("FROM %s/base:1\nRUN %s # %s\n", s.Registry, c.step, rand.Text()),
	})
	if err != nil {
		return "", err
	}
	return commit, s.awaitSandbox(ctx, true)
}

// awaitSandbox watches the build's cgroup, which is cheaper than asking the daemon.
func (s *site) awaitSandbox(ctx context.Context, exists bool) error {
	name := filepath.Base(s.host.GroupsOf("")) + "-build"
	return lab.Poll(ctx, 2*time.Minute, fmt.Sprintf("a build runs: %t", exists), func() bool {
		_, v1 := os.Stat("/sys/fs/cgroup/cpu/" + name)
		_, v2 := os.Stat("/sys/fs/cgroup/" + name)
		return exists == (v1 == nil || v2 == nil)
	})
}

func (s *site) expectFailure(ctx context.Context, commit, limit string) error {
	output, exit := s.host.Run(ctx, "status", "--wait", "--revision", commit, "--timeout", "1m")
	if exit == 0 || !strings.Contains(output, limit) || !strings.Contains(output, "RUN ") {
		return fmt.Errorf("the RUN step did not fail at %s:\n%s", limit, output)
	}
	return nil
}

// measure sends requests until wait returns. It does not wait for responses, so a stall of the
// service counts for every request that it delays.
func (s *site) measure(ctx context.Context, w workload, wait func() error) (latencies stats.Samples, failed error) {
	var (
		mu       sync.Mutex
		requests sync.WaitGroup
	)
	done := make(chan error, 1)
	go func() { done <- wait() }()
	for tick := time.Tick(w.interval); ; {
		requests.Go(func() {
			start := time.Now()
			err := w.send(ctx, s.client, s.host.Address)
			mu.Lock()
			defer mu.Unlock()
			latencies.Add(time.Since(start))
			failed = cmp.Or(failed, err)
		})
		select {
		case <-tick:
		case err := <-done:
			requests.Wait()
			return latencies, errors.Join(failed, err)
		}
	}
}
