//go:build upgrades

package upgrade

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// shop is the stack that the upgrade must not affect. Its "db" service has a single replica, so two
// nodes must forward that service's traffic to the third node.
const shop = `services:
  web:
    image: %[1]s/app:v1
    ports: ["8080:8080"]
    environment: {GREETING: hello}
    configs: [page]
    secrets: [password]
    depends_on: [db]
    deploy:
      mode: global
      update_config: {monitor: 0s, parallelism: 0}
  db:
    image: %[1]s/app:v1
    restart: always
    ports: ["8081:8080"]
    volumes: ["data:/data"]
    deploy:
      update_config: {monitor: 0s}
volumes: {data: {}}
configs: {page: {file: page.txt}}
secrets: {password: {file: password.txt}}
`

// canary is a stack that is redeployed between the steps of an upgrade.
const canary = `services:
  web:
    image: %s/app:v1
    ports: ["8090:8080"]
    environment: {APP_VERSION: %s}
    deploy:
      mode: global
      update_config: {monitor: 0s, parallelism: 0}
`

// cluster is three nodes of one release that run shop.
type cluster struct {
	*lab.Cluster
	t       *testing.T
	repo    *lab.Repo
	commits int
}

// startHosts starts daemons of a release that are in no cluster yet.
func startHosts(t *testing.T, release string, count int) *cluster {
	hosts, err := shared.NewCluster(count)
	must(t, err)
	c := &cluster{Cluster: hosts, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.logState()
		}
		must(t, c.Close())
	})
	c.install(release)
	c.Bin = lab.OwnBinary
	for _, h := range c.Hosts {
		must(t, h.MountBinaries(t.Context()))
		must(t, h.StartDaemon(t.Context()))
	}
	return c
}

func newCluster(t *testing.T, release string, managers int) *cluster {
	c := startHosts(t, release, 3)
	must(t, c.PushApp("v1"))
	must(t, c.Form(managers, lab.Typed(t.Context())))

	repo, url, err := c.NewRepo("stacks")
	must(t, err)
	c.repo = repo
	must(t, c.repo.Write(map[string]string{
		"shop/compose.yaml": fmt.Sprintf(shop, c.Registry), "shop/page.txt": "page", "shop/password.txt": "hunter2",
	}))
	_, err = c.repo.Push("add shop")
	must(t, err)
	c.run("source", "add", "--repo", url, "--branch", "main", "--yes")
	c.deployCanary()
	return c
}

// install replaces the binaries on every node as a package manager does, and restarts nothing.
// The nodes share one copy, because writing hundreds of megabytes stalls the fsyncs of Raft.
func (c *cluster) install(from string) {
	files, err := filepath.Glob(filepath.Join(from, "gitswarm*"))
	must(c.t, err)
	for _, file := range files {
		data, err := os.ReadFile(file)
		must(c.t, err)
		staged := filepath.Join(c.Hosts[0].Dir, "staged")
		must(c.t, os.WriteFile(staged, data, 0o755))
		for _, h := range c.Hosts {
			target := filepath.Join(h.Dir, "bin", filepath.Base(file))
			must(c.t, os.MkdirAll(filepath.Dir(target), 0o755))
			must(c.t, os.Link(staged, target+".new"))
			must(c.t, os.Rename(target+".new", target))
		}
		must(c.t, os.Remove(staged))
	}
}

// run runs a command on the first node, which is a manager.
func (c *cluster) run(args ...string) string {
	c.t.Helper()
	text, err := lab.Typed(c.t.Context())(c.Hosts[0], args...)
	must(c.t, err)
	return text
}

func (c *cluster) eventually(claim string, check func() error) {
	c.t.Helper()
	var last error
	if err := lab.Poll(c.t.Context(), 3*time.Minute, claim, func() bool { last = check(); return last == nil }); err != nil {
		c.t.Fatalf("%v: %v", err, last)
	}
}

// deployCanary pushes a new version of canary and waits until every node serves it.
func (c *cluster) deployCanary() {
	c.t.Helper()
	c.commits++
	version := fmt.Sprint("release-", c.commits)
	must(c.t, c.repo.Write(map[string]string{"canary/compose.yaml": fmt.Sprintf(canary, c.Registry, version)}))
	commit, err := c.repo.Push("canary: " + version)
	must(c.t, err)
	c.run("status", "--wait", "--revision", commit, "--timeout", "3m")
	for _, h := range c.Hosts {
		c.eventually(h.Name+" serves "+version, func() error {
			text, err := lab.Get(c.t.Context(), c.Client(), "http://"+h.Address+":8090/")
			if err == nil && !strings.Contains(text, version) {
				err = fmt.Errorf("unexpected response %q", text)
			}
			return err
		})
	}
}

// shopContainers lists the main process of each container of the stack "shop", as the kernel
// reports it.
func (c *cluster) shopContainers() (found []string) {
	all, err := c.Containers()
	must(c.t, err)
	for _, p := range slices.Concat(slices.Collect(maps.Values(all))...) {
		if strings.HasPrefix(p.Hostname, "shop-") {
			found = append(found, p.Hostname+" "+p.ID)
		}
	}
	slices.Sort(found)
	return found
}

// viaServiceName makes a replica of web call db by its name.
const viaServiceName = ":8080/get?url=http://db:8080/"

// expectResponses waits until a URL responds 20 times in a row. A node forwards to all replicas, so
// one response does not show that it reaches each of them.
func (c *cluster) expectResponses(url string) {
	c.t.Helper()
	c.eventually(url+" responds", func() (err error) {
		for i := 0; i < 20 && err == nil; i++ {
			_, err = lab.Get(c.t.Context(), c.Client(), url)
		}
		return err
	})
}

// load sends requests to shop's published ports on every node until stop is called. Requests are
// not retried, and any failure fails the test.
func (c *cluster) load() (stop func()) {
	paths := []string{":8080/file/run/secrets/password", ":8081/"}
	// Release 0.1.0 has no proxy process. Its daemon serves DNS, so lookups fail while the
	// daemon restarts.
	if _, err := os.Stat(filepath.Join(c.Hosts[0].RunDir(), "proxy")); err == nil {
		paths = append(paths, viaServiceName)
	}
	var urls []string
	for _, h := range c.Hosts {
		for _, path := range paths {
			url := "http://" + h.Address + path
			c.expectResponses(url)
			urls = append(urls, url)
		}
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var clients sync.WaitGroup
	for _, url := range urls {
		clients.Go(func() {
			sent, failed := 0, 0
			for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
				sent++
				if _, err := lab.Get(context.Background(), c.Client(), url); err != nil {
					if failed++; failed <= 3 {
						c.t.Errorf("at %s: %v", time.Now().UTC().Format(time.StampMilli), err)
					}
				}
			}
			c.t.Logf("%s: %d of %d requests failed", url, failed, sent)
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

func (c *cluster) logState() {
	for _, args := range [][]string{{"status", "-a"}, {"node", "ls"}, {"ps", "-a"}, {"events"}} {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		text, _ := c.Hosts[0].Run(ctx, args...)
		cancel()
		c.t.Logf("gitswarm %s\n%s", strings.Join(args, " "), text)
	}
	for _, h := range c.Hosts {
		c.t.Logf("end of the log of %s:\n%s", h.Name, h.Log(16000))
	}
}
