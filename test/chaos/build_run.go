package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Each image has a layer of random data, and the links are slow, so that a fault can hit a transfer.
const (
	payloadSize      = 12 << 20
	transferDuration = 2 * time.Second
)

const builtStack = `services:
  web:
    build: .
    ports: ["` + webPort + `:8080"]
    healthcheck: {test: [CMD, /app, health], interval: 10s, timeout: 10s, start_period: 1m, start_interval: 1s}
    deploy: {replicas: 2, update_config: {order: start-first, monitor: 1s}, rollback_config: {monitor: 1s}}
`

// The last layer contains only the version, which identifies the image on a node's disk.
const dockerfile = `FROM %[1]s/base:1 AS build
COPY version /
RUN sleep %.0[2]f && head -c %[3]d /dev/urandom >/payload && %[4]s
FROM %[1]s/base:1
COPY --from=build /payload /
COPY --from=build /version /
`

// How the RUN step of a commit ends.
const (
	stepSucceeds = "true"
	stepFails    = "false"
	stepHangs    = "sleep 3600"
)

// brokenPrefix marks the versions whose build cannot succeed.
const brokenPrefix = "broken-"

type builtCommit struct{ id, version string }

// A buildRun executes one seed of the builds scenario.
type buildRun struct {
	*run
	pushes   int
	head     builtCommit
	deployed []builtCommit // oldest first; the last one must be served
	wiped    int           // how many of them have lost all copies of their images for good
}

// runBuildSeed is runSeed for the builds scenario.
func (s *suite) runBuildSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (result *timeline, logs string) {
	b := &buildRun{run: &run{timeline: newTimeline(live), recovery: s.recovery}}
	return b.execute(ctx, s, seed, nodes, func() error {
		if err := b.deploy(ctx, s); err != nil {
			return err
		}
		ctx, stop := context.WithCancel(ctx)
		var background sync.WaitGroup
		defer background.Wait()
		defer stop()
		background.Go(func() { b.watchVersions(ctx) })
		for _, n := range b.nodes {
			background.Go(func() { b.supervise(ctx, n) })
		}
		b.settle(ctx)
		if s.buildScript != nil {
			return s.buildScript(ctx, b)
		}
		for _, trial := range newBuildSchedule(seed, s.rounds, s.without) {
			if len(b.failures()) > 0 {
				break
			}
			if err := b.try(ctx, trial); err != nil {
				return err
			}
			b.settle(ctx)
		}
		return nil
	})
}

func (b *buildRun) deploy(ctx context.Context, s *suite) error {
	if err := errors.Join(b.cluster.PushBase(ctx, "base:1"), b.formCluster(ctx, s)); err != nil {
		return err
	}
	repo, url, err := b.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	b.repo = &repository{Repo: repo}
	if err := b.push(stepSucceeds); err != nil {
		return err
	}
	_, err = lab.Typed(ctx)(b.nodes[0].Host, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes")
	return err
}

// push commits the next version.
func (b *buildRun) push(ending string) error {
	b.pushes++
	version := fmt.Sprint("v", b.pushes)
	if ending != stepSucceeds {
		version = brokenPrefix + version
	}
	return b.pushVersion(version, ending)
}

func (b *buildRun) pushVersion(version, ending string) error {
	err := b.repo.Write(map[string]string{
		webStack + "/compose.yaml": builtStack,
		webStack + "/Dockerfile":   fmt.Sprintf(dockerfile, b.cluster.Registry, stepDuration.Seconds(), payloadSize, ending),
		webStack + "/version":      version,
	})
	if err != nil {
		return err
	}
	id, err := b.repo.Push(version)
	b.logf("OPERATION pushed %s as %.7s, whose step ends with `%s`", version, id, ending)
	if b.head = (builtCommit{id, version}); ending == stepSucceeds {
		b.deployed = append(b.deployed, b.head)
	}
	return err
}

// try runs a trial, and returns when its operation and its fault have ended.
func (b *buildRun) try(ctx context.Context, trial buildTrial) error {
	if err := b.throttle(ctx); err != nil {
		return err
	}
	fault, victim := trial.fault, b.target(ctx, trial.fault) // a lookup at the moment itself could miss it
	finish, err := b.begin(ctx, trial.operation)
	if err != nil {
		return err
	}
	involved := b.awaitMoment(ctx, trial.moment)
	if len(involved) == 0 {
		b.failf(checkRecovery, "after %s, no fault could be injected %s, because none was seen", b.operationTimeout(), trial.moment)
		return nil
	}
	if fault.role == anyNode {
		victim = involved[fault.variant>>12%len(involved)]
	}
	finished := make(chan error, 1)
	go func() { finished <- finish() }()
	_ = sleep.For(ctx, fault.at) // ctx outlives the trial
	b.logf("%s on %s", trial.moment, involved[0].Name)
	b.count("faults "+string(trial.moment), 1)
	b.count(string(trial.operation), 1)
	if fault.kind == lossPower || fault.kind == lossImages {
		return b.lose(ctx, fault.kind, victim, finished)
	}
	if fault.kind == lossAllImages {
		return errors.Join(<-finished, b.loseAllImages(ctx))
	}
	fault.role, fault.node = anyNode, slices.Index(b.nodes, victim)
	return errors.Join(b.inject(ctx, fault), <-finished)
}

// throttle limits what each node sends. A reboot removes the limit.
func (b *buildRun) throttle(ctx context.Context) error {
	line := fmt.Sprintf("tc qdisc replace dev eth0 root tbf rate %.0fbps burst 256k latency 50ms", payloadSize/transferDuration.Seconds())
	for _, n := range b.nodes {
		if _, err := n.Exec(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// begin starts an operation, and returns the part of it that overlaps the fault.
func (b *buildRun) begin(ctx context.Context, operation kind) (finish func() error, err error) {
	nothing := func() error { return nil }
	switch operation {
	case opBrokenBuild:
		return nothing, b.push(stepFails)
	case opSupersede:
		return func() error { return b.push(stepSucceeds) }, b.push(stepHangs)
	case opPrune:
		return func() error { b.command(ctx, "image", "prune", "--all"); return nil }, nil // fails for a node that is down
	case opRollback:
		if len(b.deployed) > 1 {
			previous := b.deployed[len(b.deployed)-2]
			b.deployed = append(b.deployed, previous)
			_, err = lab.Typed(ctx)(b.manager().Host, "rollback", webStack, previous.id[:7])
			b.logf("OPERATION rollback to %s", previous.version)
		}
		return nothing, err
	}
	return nothing, b.push(stepSucceeds)
}

// awaitMoment returns the nodes that are involved in a moment, or none if it does not come.
func (b *buildRun) awaitMoment(ctx context.Context, m moment) (involved []*node) {
	since := time.Now()
	for len(involved) == 0 && time.Since(since) < b.operationTimeout() && sleep.For(ctx, 100*time.Millisecond) == nil {
		switch m {
		case duringBuild:
			involved = b.nodesWhere(func(n *node) bool { return len(n.buildProcesses()) > 0 })
		case duringTransfer:
			involved = b.transferring(since)
		case afterRollout:
			if involved = b.holders()[b.deployed[len(b.deployed)-1].version]; len(involved) == 0 {
				involved = b.nodes // the target of a rollback has to be rebuilt
			}
		}
	}
	return involved
}

func (b *buildRun) nodesWhere(matches func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(b.nodes), func(n *node) bool { return !matches(n) })
}

// lose cuts a node's power. The node returns at once without its images, or after the others have
// recovered without it.
func (b *buildRun) lose(ctx context.Context, loss kind, n *node, finished <-chan error) error {
	n.processes.Lock()
	defer n.processes.Unlock()
	b.logf("FAULT %s of %s", loss, n.Name)
	if err := errors.Join(n.Crash(), <-finished); err != nil {
		return err
	}
	if loss == lossPower {
		b.settle(ctx)
	} else if err := os.RemoveAll(n.containerdDir()); err != nil {
		return err
	}
	b.logf("end of %s of %s", loss, n.Name)
	return b.boot(ctx, n)
}

// loseAllImages reboots every node with an empty image store, so that the cluster has to rebuild.
func (b *buildRun) loseAllImages(ctx context.Context) (err error) {
	b.logf("FAULT %s", lossAllImages)
	b.wiped = len(b.deployed) - 1
	for _, n := range b.nodes {
		n.processes.Lock()
		err = errors.Join(err, n.Crash(), os.RemoveAll(n.containerdDir()))
	}
	for _, n := range b.nodes {
		err = errors.Join(err, b.boot(ctx, n))
		n.processes.Unlock()
	}
	return err
}
