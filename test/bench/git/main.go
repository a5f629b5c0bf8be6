// Command benchgit shows whether cost follows what changed. It compares the bytes that a manager fetches and
// stores with those of git itself, and the CPU time of commands among few and many stacks. It also
// measures what it costs to refuse a mounted directory that exceeds a limit.
//
// It prints tables in Markdown and judges no figure. It needs root, and disk space for five times the repository.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

func main() {
	size := flag.Int("size", 200, "megabytes in the large repository; 0 skips it")
	stacks := flag.Int("stacks", 1000, "number of stacks to compare with ten; 0 skips that")
	mounts := flag.String("mounts", "", "measure only the oversized mounts whose name contains this text; \"none\" skips all")
	binary := flag.String("binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	flag.Parse()
	narrator.Main("benchgit", func(ctx context.Context, out io.Writer) (err error) {
		l, err := lab.NewWithBinary(ctx, io.Discard, *binary)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, l.Close()) }()
		fmt.Fprintf(out, "%d cores, load %s at the start\n", runtime.NumCPU(), stats.Load())
		if *size > 0 {
			err = withSite(ctx, l, func(s *site) error { return s.largeRepository(ctx, out, *size) })
		}
		if *stacks > 0 && err == nil {
			err = manyStacks(ctx, l, out, *stacks)
		}
		if *mounts != "none" && err == nil {
			err = oversizedMounts(ctx, l, out, *mounts)
		}
		return err
	})
}

// A site is a cluster of one node, and a repository that it does not follow yet.
type site struct {
	*lab.Cluster
	host *lab.Host
	repo *lab.Repo
	url  string
}

func withSite(ctx context.Context, l *lab.Lab, use func(*site) error) (err error) {
	s := &site{}
	if s.Cluster, err = l.NewCluster(1); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	s.host = s.Hosts[0]
	if err := s.host.StartDaemon(ctx); err != nil {
		return err
	}
	if err := errors.Join(s.Form(1, lab.Typed(ctx)), s.PushApp("v1")); err != nil {
		return err
	}
	if s.repo, s.url, err = s.NewRepo("repo"); err != nil {
		return err
	}
	return use(s)
}

// stack returns a Compose file that starts no container.
func (s *site) stack(edition int) string {
	return fmt.Sprintf("services:\n  web:\n    image: %s/app:v1\n    network_mode: none\n    environment: {EDITION: '%d'}\n    deploy: {replicas: 0}\n", s.Registry, edition)
}

func (s *site) run(ctx context.Context, args ...string) error {
	_, err := lab.Typed(ctx)(s.host, args...)
	return err
}

// follow deploys the repository.
func (s *site) follow(ctx context.Context, flags ...string) error {
	if err := s.run(ctx, append([]string{"source", "add", "--repo", s.url, "--branch", "main", "--yes"}, flags...)...); err != nil {
		return err
	}
	return s.run(ctx, "status", "--wait", "--timeout", "15m")
}

// procFields returns the fields that follow a label in a file about the daemon.
func (s *site) procFields(file, label string) ([]string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", s.host.PID(), file))
	_, rest, found := strings.Cut(string(text), label)
	if !found {
		return nil, errors.Join(fmt.Errorf("the daemon's %s has no %q", file, label), err)
	}
	return strings.Fields(rest), nil
}
