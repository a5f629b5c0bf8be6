//go:build applications

package applications

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

var shared *lab.Lab

func TestMain(m *testing.M) {
	lab.ReapOrphans()
	lab.WipeIfAsked()
	os.Exit(runTests(m))
}

func runTests(m *testing.M) int {
	privileges.RequireForPackage(privileges.Containers, privileges.Programs("docker-registry"))
	lab.UseMemory()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if shared, err = lab.New(ctx, os.Stderr); err != nil {
		stop()
		fmt.Println(err)
		return 1
	}
	shared.WipeWhen(ctx)                 // a test that is interrupted runs no Cleanup
	_ = flag.Set("test.parallel", "100") // the tests mostly wait
	code := m.Run()
	if err := shared.Close(); err != nil {
		fmt.Println(err)
		code = 1
	}
	return code
}

// cluster follows one repository. Commands and requests go to node, its only manager.
type cluster struct {
	*lab.Cluster
	node *lab.Host

	mu   sync.Mutex
	repo *lab.Repo
}

func newCluster(t *testing.T, nodes int) *cluster {
	hosts, err := shared.NewCluster(nodes)
	must(t, err)
	c := &cluster{Cluster: hosts, node: hosts.Hosts[0]}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the daemon's log ends:\n%s", c.node.Log(6000))
		}
		must(t, c.Close())
	})
	must(t, c.addClientAddresses(t.Context()))
	repo, url, err := c.NewRepo("repo")
	must(t, err)
	c.repo = repo
	c.push(t, nil)
	for _, host := range c.Hosts {
		must(t, host.StartDaemon(t.Context()))
	}
	run := lab.Typed(t.Context())
	must(t, c.Form(1, run))
	_, err = run(c.node, "source", "add", "--repo", url, "--branch", "main", "--yes")
	must(t, err)
	return c
}

func (c *cluster) push(t *testing.T, files map[string]string) (commit string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	must(t, c.repo.Write(files))
	commit, err := c.repo.Push(t.Name())
	must(t, err)
	return commit
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
