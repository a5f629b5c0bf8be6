package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const managers = 3

// five are the hosts that the tests of a cluster share: n1, n2 and n3 begin as
// managers, n4 and n5 as workers. They are set up by the first test that wants
// them.
var five hosts

// ranOnFive holds the names of the tests that have used five since it was formed.
var ranOnFive = map[string]bool{}

type hosts struct {
	*lab.Cluster
	repo *lab.Repo
}

func (f *hosts) close() error {
	if f.Cluster == nil {
		return nil
	}
	cluster := f.Cluster
	f.Cluster, f.repo = nil, nil
	return cluster.Close()
}

// A cluster is the shared hosts in the hands of one test.
type cluster struct {
	*hosts
	t *testing.T
}

// calm returns the shared cluster with every host on, connected, in the role that it began with,
// and without containers, ports or routes. Events, logs, labels and failed revisions of other tests
// remain. A test never meets its own: with -count, each round gets a new cluster.
func calm(t *testing.T) *cluster {
	t.Helper()
	onFive.take(t)
	c := &cluster{hosts: &five, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
			must(t, five.close()) // its state is unknown
		}
	})
	if ranOnFive[t.Name()] {
		must(t, five.close())
	}
	if five.Cluster == nil {
		clear(ranOnFive)
		must(t, c.form())
	} else {
		must(t, c.settle())
		c.emptyShop()
	}
	ranOnFive[t.Name()] = true
	c.untilPrints(c.Hosts[0], "3/3 managers", "status")
	return c
}

// ownCluster returns hosts that no other test uses. Their daemons are not started yet.
func ownCluster(t *testing.T, nodes int) *cluster {
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	var err error
	c.Cluster, err = shared.NewCluster(nodes)
	must(t, err)
	return c
}

// form sets up the hosts and makes them a cluster that follows a repository.
func (c *cluster) form() (err error) {
	if c.Cluster, err = shared.NewCluster(5); err != nil {
		return err
	}
	return c.start()
}

// start starts the daemons of new hosts, and makes them the cluster.
func (c *cluster) start() error {
	if err := c.startWith(managers); err != nil {
		return err
	}
	return c.settle()
}

// startWith forms a cluster with the given number of managers, and adds the repository as a source.
func (c *cluster) startWith(managers int) (err error) {
	for tag, env := range map[string][]string{"v1": nil, "v2": nil} {
		if err := c.PushApp(tag, env...); err != nil {
			return err
		}
	}
	var url string
	if c.repo, url, err = c.NewRepo("repo"); err != nil {
		return err
	}
	if _, err := c.repo.Push("begin"); err != nil {
		return err
	}
	for _, h := range c.Hosts {
		if err := h.StartDaemon(c.t.Context()); err != nil {
			return fmt.Errorf("%w\n%s", err, h.Log(4000))
		}
	}
	run := lab.Typed(c.t.Context())
	if err := c.Form(managers, run); err != nil {
		return err
	}
	_, err = run(c.Hosts[0], "source", "add", "--repo", url, "--branch", "main", "--yes")
	return err
}

// settle turns on what is off, connects what is cut off, and waits until every
// node is ready.
func (c *cluster) settle() error {
	for _, h := range c.Hosts {
		if !h.Booted() {
			if err := h.Boot(); err != nil {
				return err
			}
		}
		if err := h.Heal(); err != nil {
			return err
		}
		if !h.On() {
			if err := h.StartDaemon(c.t.Context()); err != nil {
				return err
			}
		}
		h.Resume()
	}
	return lab.Poll(c.t.Context(), time.Minute, "all nodes are ready, three of them managers", func() bool {
		nodes, err := c.Hosts[0].Nodes(c.t.Context())
		if err != nil {
			return false
		}
		for i, h := range c.Hosts {
			if node := nodes[h.Name]; node.State != "ready" || node.Availability != "active" || (node.Role == "worker") != (i >= managers) {
				return false
			}
		}
		return true
	})
}

// explain prints what helps to understand a failure.
func (c *cluster) explain() {
	if c.Cluster == nil {
		return
	}
	for _, h := range c.Hosts {
		for _, args := range [][]string{{"status", "-a"}, {"node", "ls", "-o", "wide"}, {"ps", "-a"}} {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			text, exit := h.Run(ctx, args...)
			cancel()
			c.t.Logf("%s$ gitswarm %s (exit %d)\n%s", h.Name, strings.Join(args, " "), exit, text)
		}
		c.t.Logf("the log of %s ends:\n%s", h.Name, h.Log(6000))
	}
}

// on runs a command on a host and expects an exit code.
func (c *cluster) on(h *lab.Host, want int, args ...string) (output string) {
	c.t.Helper()
	text, exit := h.Run(c.t.Context(), args...)
	if exit != want {
		c.t.Fatalf("gitswarm %s on %s: exit %d, want %d\n%s", strings.Join(args, " "), h.Name, exit, want, text)
	}
	return text
}

// until polls a claim of the test.
func (c *cluster) until(claim string, what func() bool) {
	c.t.Helper()
	must(c.t, lab.Poll(c.t.Context(), time.Minute, claim, what))
}

// untilPrints repeats a command on a host until its output contains want, and returns that output.
func (c *cluster) untilPrints(h *lab.Host, want string, args ...string) (output string) {
	c.t.Helper()
	err := lab.Poll(c.t.Context(), time.Minute, fmt.Sprintf("%s on %s prints %q", args, h.Name, want), func() bool {
		output, _ = h.Run(c.t.Context(), args...)
		return strings.Contains(output, want)
	})
	if err != nil {
		c.t.Fatalf("%v; last output:\n%s", err, output)
	}
	return output
}

// deploy pushes a stack "shop" with a service "web" of so many replicas, and
// waits until it is healthy. Lines are added to the service and to its deploy.
func (c *cluster) deploy(replicas int, service, deploy string) {
	c.t.Helper()
	c.deploySeparating(replicas, service+"    x-gitswarm: {rebalance: never}\n", deploy)
}

// deploySeparating is like deploy, but leaves the default by which replicas move to a node that returns.
func (c *cluster) deploySeparating(replicas int, service, deploy string) {
	c.t.Helper()
	text := fmt.Sprintf("services:\n  web:\n    image: %s/app:v1\n    stop_grace_period: 2s\n    environment: {TEST: %q}\n%s    deploy:\n      replicas: %d\n      update_config: {monitor: 0s, parallelism: 0}\n%s",
		c.Registry, c.t.Name(), service, replicas, deploy)
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": text}))
	commit, err := c.repo.Push("shop: " + c.t.Name())
	must(c.t, err)
	c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	c.expectExactly(replicas, "every replica runs once", c.Hosts...)
}

// emptyShop reduces the stack "shop" to one service without replicas, and waits until no container
// runs. The deletion guard may ask for an approval, depending on what earlier tests removed.
func (c *cluster) emptyShop() {
	c.t.Helper()
	text := fmt.Sprintf("services:\n  web: {image: \"%s/app:v1\", deploy: {replicas: 0}}\n", c.Registry)
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": text}))
	commit, err := c.repo.Push("shop: remove all replicas")
	must(c.t, err)
	wait := []string{"status", "--wait", "--revision", commit, "--timeout", "90s"}
	output, exit := c.leader().Run(c.t.Context(), wait...)
	if plan := planID.FindStringSubmatch(output); exit == 6 && plan != nil {
		c.on(c.leader(), 0, "approve", plan[1])
		output, exit = c.leader().Run(c.t.Context(), wait...)
	}
	if exit != 0 {
		c.t.Fatalf("empty the stack: exit %d\n%s", exit, output)
	}
	c.expectExactly(0, "no container runs", c.Hosts...)
}

// allowSlowRestarts lengthens the heartbeat interval until reset is called. On a busy machine, a
// daemon can take longer to restart than the default allows, and its node is then rightly marked down.
func (c *cluster) allowSlowRestarts() (reset func()) {
	c.t.Helper()
	c.on(c.leader(), 0, "cluster", "set", "--heartbeat", "4s")
	return func() {
		if !c.t.Failed() { // the cluster may have no leader, and is not used again
			c.on(c.leader(), 0, "cluster", "set", "--heartbeat", "800ms")
		}
	}
}

// connected reports whether a node answers the managers. Its state does not tell: a node stays
// ready through a short restart.
func (c *cluster) connected(h *lab.Host) bool {
	_, exit := c.leader().Run(c.t.Context(), "image", "ls", "--node", h.Name)
	return exit == 0
}

// leader waits until there is one.
func (c *cluster) leader() (leader *lab.Host) {
	c.t.Helper()
	c.until("there is a leader", func() bool {
		leader = c.Leader(c.t.Context())
		return leader != nil
	})
	return leader
}

// others are the hosts but those given.
func (c *cluster) others(but ...*lab.Host) []*lab.Host {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(h *lab.Host) bool { return slices.Contains(but, h) })
}

// node asks a manager for a node. It waits if the manager is starting or an election is in progress.
func (c *cluster) node(at, h *lab.Host) lab.Node {
	c.t.Helper()
	var nodes map[string]lab.Node
	var err error
	timeout := lab.Poll(c.t.Context(), time.Minute, at.Name+" lists the nodes", func() bool {
		nodes, err = at.Nodes(c.t.Context())
		return err == nil
	})
	must(c.t, errors.Join(timeout, err))
	return nodes[h.Name]
}

// running lists the containers of some hosts by the kernel's word, as
// "process hostname".
func running(t *testing.T, hosts ...*lab.Host) map[string]bool {
	t.Helper()
	found := make(map[string]bool)
	for _, h := range hosts {
		its, err := h.Containers()
		must(t, err)
		for _, p := range its {
			found[p.ID+" "+p.Hostname] = true
		}
	}
	return found
}

// slots counts how often each slot runs: a container's hostname ends with what
// tells its task from others of its slot.
func slots(running map[string]bool) map[string]int {
	count := make(map[string]int)
	for container := range running {
		_, hostname, _ := strings.Cut(container, " ")
		count[hostname[:strings.LastIndexByte(hostname, '-')]]++
	}
	return count
}

// exactly reports whether n slots run, each once.
func exactly(n int, running map[string]bool) bool {
	return len(running) == n && len(slots(running)) == n
}

// expectExactly waits until that holds for some hosts, and returns their containers.
func (c *cluster) expectExactly(n int, claim string, hosts ...*lab.Host) (found map[string]bool) {
	c.t.Helper()
	err := lab.Poll(c.t.Context(), time.Minute, claim, func() bool {
		found = running(c.t, hosts...)
		return exactly(n, found)
	})
	if err != nil {
		c.t.Fatalf("%v; these run: %v", err, slices.Sorted(maps.Keys(found)))
	}
	return found
}

// survivors are those of before that still run.
func survivors(before, after map[string]bool) int {
	n := 0
	for container := range before {
		if after[container] {
			n++
		}
	}
	return n
}
