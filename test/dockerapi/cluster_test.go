//go:build docker

package dockerapi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// cluster is the shared five-node cluster. n1, n2 and n3 are managers.
var cluster struct {
	*lab.Cluster
	repo   *lab.Repo
	config string // path of the daemon config file
}

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	os.Exit(runTests(m))
}

func runTests(m *testing.M) (code int) {
	privileges.RequireForPackage(privileges.Containers, privileges.Programs("docker-registry", "busybox"))
	if err := os.Chdir(filepath.Join("..", "..")); err != nil { // the lab builds from the module root
		fmt.Println(err)
		return 1
	}
	lab.UseMemory()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	l, err := lab.New(ctx, os.Stderr)
	if err != nil {
		stop()
		fmt.Println(err)
		return 1
	}
	l.WipeWhen(ctx) // only a signal may cancel ctx
	if err = setUpCluster(ctx, l); err == nil {
		code = m.Run()
	}
	if cluster.Cluster != nil {
		err = errors.Join(err, cluster.Close())
	}
	if err = errors.Join(err, l.Close()); err != nil {
		fmt.Println(err)
		return 1
	}
	return code
}

// setUpCluster creates the cluster and waits until its stacks are running.
func setUpCluster(ctx context.Context, l *lab.Lab) (err error) {
	c := &cluster
	if c.Cluster, err = l.NewCluster(5); err != nil {
		return err
	}
	images, groupCtx := errgroup.WithContext(ctx)
	images.Go(func() error { return pushImages(groupCtx) })
	defer func() { _ = images.Wait() }() // in case of an early return
	repo, url, err := c.NewRepo("repo")
	if err != nil {
		return err
	}
	c.repo, c.config = repo, filepath.Join(l.Dir, "gitswarm.yaml")
	files, err := stacks()
	if err != nil {
		return err
	}
	_, err = push(files)
	if err := errors.Join(err, os.WriteFile(c.config, []byte(grants), 0o600), c.InstallBinaries(ctx, l.Bin, nextBuild)); err != nil {
		return err
	}
	for _, h := range c.Hosts {
		if err := h.StartDaemon(ctx, "--config", c.config); err != nil {
			return fmt.Errorf("%w\n%s", err, h.Log(4000))
		}
	}
	run := lab.Typed(ctx)
	if err := c.Form(3, run); err != nil {
		return err
	}
	if err := images.Wait(); err != nil {
		return err
	}
	if _, err := run(c.Hosts[0], "source", "add", "--repo", url, "--branch", "main", "--yes"); err != nil {
		return err
	}
	if text, exit := c.Hosts[0].Run(ctx, "status", "--wait", "--timeout", "5m"); exit != 0 {
		return fmt.Errorf("deploy stacks: %s", text)
	}
	return nil
}

// push commits files to the repository and returns the commit ID.
func push(files map[string]string) (commit string, err error) {
	if err := cluster.repo.Write(files); err != nil {
		return "", err
	}
	return cluster.repo.Push("change")
}

// socket returns the URL of h's Docker socket as seen from the test process.
func socket(h *lab.Host) string {
	return fmt.Sprintf("unix:///proc/%d/root/run/gitswarm/docker.sock", h.PID())
}

func waitFor(t *testing.T, desc string, cond func() bool) {
	t.Helper()
	if err := lab.Poll(t.Context(), 2*time.Minute, desc, cond); err != nil {
		t.Fatal(err)
	}
}
