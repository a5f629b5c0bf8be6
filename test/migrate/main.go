// Command migrate tests `gitswarm import` against a real Docker Swarm. It imports ten stacks from a
// three-node Swarm and migrates each, under load, to a gitswarm cluster on the same hosts, printing
// the failed requests and the downtime per stack.
//
// It then moves stacks back to Docker, one of them from a different node, and tests a migration
// that fails and rolls back, one that is killed halfway, one that is rejected, and one with volumes
// on two hosts. No database row may be lost, and no request to a stateless stack may fail. With
// -compose, it migrates a single-host Compose project instead.
//
// It requires root and Debian's docker.io (scripts/setup --docker), and cleans up after itself.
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
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	machines    = 3
	waitTimeout = 3 * time.Minute
)

var (
	stacks         = flag.Int("stacks", 10, "number of stacks")
	composeProgram = flag.String("compose", "", "path to docker-compose; migrates a Compose project instead of a Swarm")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "migrate:", err)
		os.Exit(1)
	}
	fmt.Println("all stacks migrated, no rows lost")
}

func run(ctx context.Context) (err error) {
	built, err := lab.New(ctx, io.Discard)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, built.Close()) }()
	hosts, software := machines, []string(nil)
	if *composeProgram != "" {
		hosts, software = 1, []string{"postgres"}
	}
	cluster, err := built.NewCluster(hosts)
	if err != nil {
		return err
	}
	w := &env{ctx: ctx, cluster: cluster, dir: filepath.Join(built.Dir, "stacks")}
	defer func() { err = errors.Join(err, w.stopDocker(), cluster.Close()) }()
	if err := errors.Join(cluster.PushApp("v1"), cluster.PushSoftware(ctx, software...)); err != nil {
		return err
	}
	steps := []func() error{w.startDocker, w.deploy, w.deploySpread, w.startCluster, w.importAll, w.startClientContainer, w.moveAll, w.testMoveBack, w.testMoveBackFromOtherNode, w.testFailedMove, w.testKilledMove, w.testRejectedMove, w.testMultiHostMove}
	if *composeProgram != "" {
		steps = []func() error{w.startStandalone, w.startProject, w.startCluster, w.importAll, w.testProjectMove, w.testProjectMoveBack, w.testFailedProjectMove, w.testKilledProjectMove}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return errors.Join(w.requestErrs...)
}

// env is the test environment: Docker and gitswarm on the same hosts.
type env struct {
	ctx         context.Context
	cluster     *lab.Cluster
	dir         string // holds the imported stacks
	engine      *lab.Program
	clientNetNS string // path of the client container's network namespace

	mu          sync.Mutex
	requestErrs []error // unexpected request failures, reported at the end of the run
}

func (w *env) deploy() error {
	if err := os.WriteFile(filepath.Join(filepath.Dir(w.cluster.Hosts[0].Dir), "site.conf"), []byte(site), 0o600); err != nil {
		return err
	}
	for s := range stack(*stacks) {
		path := filepath.Join(filepath.Dir(w.cluster.Hosts[0].Dir), s.name()+".yaml")
		if err := os.WriteFile(path, []byte(w.composeFile(s)), 0o600); err != nil {
			return err
		}
		if _, err := w.docker(w.cluster.Hosts[0], "stack", "deploy", "-c", path, s.name()); err != nil {
			return err
		}
	}
	for s := range stack(*stacks) {
		if err := w.waitServing(s); err != nil {
			return err
		}
		if err := lab.Poll(w.ctx, waitTimeout, s.name()+" accepts writes", func() bool { return w.seedRows(s) == nil }); err != nil {
			return err
		}
	}
	return nil
}

// startCluster starts a gitswarm cluster alongside the Swarm, which holds the default ports.
func (w *env) startCluster() error {
	first := w.cluster.Hosts[0]
	config := filepath.Join(filepath.Dir(first.Dir), "gitswarm.yaml")
	grant := fmt.Sprintf("allow: [{stack: %s, service: main, rule: host-namespace, value: \"network_mode: host\"}]\n", hostNetworkStack.name())
	if err := os.WriteFile(config, []byte(grant), 0o600); err != nil {
		return err
	}
	for _, h := range w.cluster.Hosts {
		if err := h.StartDaemon(w.ctx, "--config", config); err != nil {
			return err
		}
		if _, err := h.Exec(w.ctx, "iptables", "-I", "DOCKER-USER", "-j", "ACCEPT"); err != nil {
			return err
		}
	}
	if _, err := w.gitswarm(first, "init", "--advertise", first.Address); err != nil {
		return err
	}
	token, err := w.gitswarm(first, "token", "manager", "-q")
	if err != nil {
		return err
	}
	for _, h := range w.cluster.Hosts[1:] {
		if _, err := w.gitswarm(h, "join", "--advertise", h.Address, "--token", strings.TrimSpace(token), first.Address+":2378"); err != nil {
			return err
		}
	}
	return nil
}

func (w *env) importAll() error {
	first := w.cluster.Hosts[0]
	from := "swarm"
	if *composeProgram != "" {
		from = "compose"
	}
	text, err := w.gitswarm(first, "import", from, w.dir, "--host", socket)
	if err != nil {
		return err
	}
	fmt.Print(text)
	if *composeProgram == "" {
		if err := w.unpin(unpinnedStack); err != nil {
			return err
		}
	}
	if _, err := w.gitswarm(first, "validate", w.dir); err != nil {
		return err
	}
	repo, url, err := w.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	if err := repo.Copy(w.dir); err != nil {
		return err
	}
	if _, err := repo.Push("what the Swarm runs"); err != nil {
		return err
	}
	if err := w.storeVariables(text); err != nil {
		return err
	}
	_, err = w.gitswarm(first, "source", "add", "--repo", url)
	return err
}

// storeVariables runs the `var import` steps of an import's report. Every database needs one, because
// its password is not in git.
func (w *env) storeVariables(report string) error {
	steps := regexp.MustCompile(`(?m)^gitswarm var import (\S+) (\S+)`).FindAllStringSubmatch(report, -1)
	if len(steps) == 0 {
		return errors.New("the import's report has no step that stores the database passwords")
	}
	for _, step := range steps {
		stack, file := step[1], filepath.Join(w.dir, step[2])
		if _, err := w.gitswarm(w.cluster.Hosts[0], "var", "import", stack, file); err != nil {
			return err
		}
	}
	return nil
}
