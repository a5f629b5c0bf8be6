package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	clusteredMembers = 3
	majority         = clusteredMembers/2 + 1
)

const (
	checkQuorum   check = "quorum-lost"
	checkIdentity check = "wrong-data"
	checkRestart  check = "needless-restart"
)

// A clusteredApp is an application with three members that form a quorum.
type clusteredApp struct {
	name       string // as known to lab.PushClustered and clustered_client.py
	dir        string // of its Compose file, relative to the module
	services   []string
	executable string // of the server, in the container
	volume     string // where the server's volume is mounted
}

var etcdApp = clusteredApp{name: "etcd", dir: "examples/etcd", services: []string{"etcd"}, executable: "/usr/bin/etcd", volume: "/data"}

// A clusteredRun tests a clustered application under a writing client.
type clusteredRun struct {
	*run
	app     clusteredApp
	members memberWatch
	stacks  *lab.Repo
	image   string
	release int
}

// A clusteredStep is an operation or a fault, and the number of members that must stay available.
type clusteredStep struct {
	name      string
	available int
	do        func(*clusteredRun, context.Context) error
}

func (s *suite) runEtcdSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (*timeline, string) {
	return s.runClustered(ctx, etcdApp, etcdSchedule(seed, s.rounds, s.without), seed, nodes, live)
}

func (s *suite) runClustered(ctx context.Context, app clusteredApp, steps []clusteredStep, seed uint64, nodes int, live io.Writer) (*timeline, string) {
	r := &clusteredRun{run: &run{timeline: newTimeline(live), recovery: 3 * s.recovery}, app: app}
	r.members.run, r.members.app = r.run, app
	return r.execute(ctx, s, seed, nodes, func() (err error) {
		if r.image, err = r.cluster.PushClustered(ctx, app.name); err != nil {
			return err
		}
		if err := r.formCluster(ctx, s); err != nil {
			return err
		}
		ctx, stop := context.WithCancel(ctx)
		var background sync.WaitGroup
		defer background.Wait()
		defer stop()
		background.Go(func() { r.members.watch(ctx) })
		for _, n := range r.nodes {
			background.Go(func() { r.supervise(ctx, n) })
		}
		if err := r.deploy(ctx); err != nil {
			return fmt.Errorf("deploy: %w", err)
		}
		for _, step := range steps {
			if err := r.step(ctx, step); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
		}
		return r.audit(ctx)
	})
}

// deploy deploys the application's files unchanged, with an override file for the image.
func (r *clusteredRun) deploy(ctx context.Context) error {
	root, err := lab.ModuleRoot(ctx)
	if err != nil {
		return err
	}
	var url string
	if r.stacks, url, err = r.cluster.NewRepo("stacks"); err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(r.stacks.Work, databaseStack), os.DirFS(filepath.Join(root, r.app.dir))); err != nil {
		return err
	}
	commit, err := r.push("")
	if err != nil {
		return err
	}
	r.logf("deploying %s on %d nodes", r.app.dir, len(r.nodes))
	if err := r.gitswarm(ctx, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes"); err != nil {
		return err
	}
	if err := r.awaitRollout(ctx, commit); err != nil {
		return err
	}
	if err := r.awaitComplete(ctx); err != nil {
		return err
	}
	for _, i := range r.members.running() {
		if err := os.WriteFile(r.ownerFile(i), []byte(i.member), 0o644); err != nil {
			return err
		}
	}
	if _, err := r.members.ask(ctx, r.members.running()[0], "prepare"); err != nil {
		return err
	}
	return r.awaitWrites(ctx)
}

// push commits the current release, with additional keys for each service.
func (r *clusteredRun) push(keys string) (commit string, err error) {
	override := "services:\n"
	for _, service := range r.app.services {
		override += fmt.Sprintf("  %s: {image: %q, environment: {RELEASE: '%d'}, %s}\n", service, r.image, r.release, keys)
	}
	if err := r.stacks.Write(map[string]string{databaseStack + "/compose.override.yaml": override}); err != nil {
		return "", err
	}
	return r.stacks.Push(fmt.Sprint("Release ", r.release))
}

// ownerFile returns the path of a file in a server's volume that names the member that first had it.
func (r *clusteredRun) ownerFile(i incarnation) string {
	return filepath.Join("/proc", i.pid(), "root", r.app.volume, "owner")
}

// awaitComplete waits until all members serve on different nodes, and gitswarm agrees.
func (r *clusteredRun) awaitComplete(ctx context.Context) error {
	return r.await(ctx, func() error {
		running := r.members.running()
		nodes := map[string]bool{}
		for _, i := range running {
			if i.availableAt(time.Now()) {
				nodes[i.node] = true
			}
		}
		if len(running) != clusteredMembers || len(nodes) != clusteredMembers {
			return fmt.Errorf("members serve on %d nodes; the processes are %v", len(nodes), running)
		}
		if p := r.manager().status(ctx); !p.allNodesReady() || p.stack(databaseStack).Runtime != "healthy" {
			return fmt.Errorf("gitswarm status reports %+v", p)
		}
		return nil
	})
}

// awaitWrites waits until a write that begins from now on is acknowledged.
func (r *clusteredRun) awaitWrites(ctx context.Context) error {
	since := time.Now()
	return r.await(ctx, func() error {
		if !r.members.log.last(attachedClient).acked.After(since) {
			return errors.New("no member accepts writes")
		}
		return nil
	})
}

func (r *clusteredRun) step(ctx context.Context, step clusteredStep) error {
	r.logf("STEP %s", step.name)
	began := time.Now()
	err := step.do(r, ctx)
	if err == nil {
		err = r.awaitComplete(ctx)
	}
	if err == nil {
		err = r.awaitWrites(ctx)
	}
	available, at := fewestAvailable(r.members.history(), began)
	if len(available) < step.available {
		r.failf(checkQuorum, "%s: only %v were available at %s", step.name, available, at.UTC().Format(clock))
	}
	if err != nil {
		return err
	}
	for _, i := range r.members.running() {
		if owner, err := os.ReadFile(r.ownerFile(i)); string(owner) != i.member {
			r.failf(checkIdentity, "%s: %s has the data of %q (%v)", step.name, i, owner, err)
		}
	}
	pause := longestPause(r.members.log.all(), attachedClient, began, time.Now())
	r.summary += fmt.Sprintf("\n     %-34s at least %d members, writes paused for at most %4.1fs", step.name, len(available), pause.Seconds())
	return nil
}

// expectKept records a violation unless some of the earlier processes still run.
func (r *clusteredRun) expectKept(before []incarnation, atLeast int, during string) {
	if kept := r.kept(before); len(kept) < atLeast {
		r.failf(checkRestart, "of %v, only %v kept running during %s", before, kept, during)
	}
}

func (r *clusteredRun) kept(before []incarnation) []incarnation {
	return slices.DeleteFunc(r.members.running(), func(now incarnation) bool {
		return !now.notAfter.IsZero() || !slices.ContainsFunc(before, func(i incarnation) bool { return i.id == now.id })
	})
}

// audit checks that every member has every acknowledged write. A member may need time to catch up.
func (r *clusteredRun) audit(ctx context.Context) error {
	commits := r.members.log.all()
	var places []string
	for _, i := range r.members.running() {
		var lost error
		err := r.await(ctx, func() error {
			values, err := r.members.ask(ctx, i, "read")
			if err != nil {
				return err
			}
			stored := make(map[string]bool, len(values))
			for _, value := range values {
				stored[value] = true
			}
			lost = lostCommits(commits, stored)
			return lost
		})
		r.expect(checkRows, lost)
		if err != nil {
			return fmt.Errorf("audit %s: %w", i, err)
		}
		places = append(places, i.String())
	}
	r.summary += "\n     " + strings.Join(places, ", ") + "; "
	r.count("acknowledged writes", len(commits))
	return nil
}
