package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	maxManagers = 3
	maxLogSize  = 16 << 20 // bytes read from the end of a daemon's log
)

// A run executes one seed on a dedicated cluster.
type run struct {
	*timeline
	cluster  *lab.Cluster
	nodes    []*node
	repo     *repository
	ledger   ledger
	recovery time.Duration

	faultFree bool
	deployed  bool // the cluster has recovered from the faults of its first deployment

	upgrading       sync.Mutex
	managerIndex    atomic.Int32 // the manager that commands are sent to
	lastDisturbance atomic.Pointer[time.Time]
	lastRound       atomic.Pointer[round]
}

// runSeed runs a seed. If it fails, the logs are saved in a new directory.
func (s *suite) runSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (result *timeline, logs string) {
	events := newSchedule(seed, nodes, s.duration, s.upgradeFrom != "").without(s.without)
	if s.faultFree { // a drain stops the database, whose volume stays on its node
		events = events.without(append([]kind{opBadRelease, opDrain}, faults...))
	}
	r := &run{timeline: newTimeline(live), recovery: s.recovery, faultFree: s.faultFree}
	return r.execute(ctx, s, seed, nodes, func() error {
		err := r.setUp(ctx, s, events.main)
		if err == nil {
			r.play(ctx, events)
		}
		return err
	})
}

// execute runs a scenario on new hosts, saves the logs if it fails, and removes the hosts.
func (r *run) execute(ctx context.Context, s *suite, seed uint64, nodes int, scenario func() error) (result *timeline, logs string) {
	var err error
	if r.cluster, err = s.lab.NewCluster(nodes); err != nil {
		r.failf(checkHarness, "%v", err)
		return r.timeline, ""
	}
	err = scenario()
	r.checkPanics()
	if err != nil || len(r.failures()) > 0 {
		var saveErr error
		logs, saveErr = r.saveLogs(ctx, s.logs, seed)
		err = errors.Join(err, saveErr)
	}
	if err := errors.Join(err, r.cluster.Close()); err != nil {
		r.failf(checkHarness, "%v", err)
	}
	return r.timeline, logs
}

// setUp forms a cluster and adds a source that contains the first release.
func (r *run) setUp(ctx context.Context, s *suite, events []event) error {
	if err := r.pushImages(ctx, events); err != nil {
		return err
	}
	if err := r.formCluster(ctx, s); err != nil {
		return err
	}
	repo, url, err := r.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	r.repo = &repository{Repo: repo, release: release{Registry: r.cluster.Registry, Routes: s.routes, Backups: s.backups, Web: 1}}
	if _, err := r.repo.push(func(*release) {}); err != nil {
		return err
	}
	_, err = lab.Typed(ctx)(r.nodes[0].Host, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes")
	return err
}

// formCluster starts the daemons and waits until they are one cluster.
func (r *run) formCluster(ctx context.Context, s *suite) error {
	r.cluster.Bin = lab.OwnBinary
	for _, h := range r.cluster.Hosts {
		if err := errors.Join(h.MountDisk(), s.installBinaries(h)); err != nil {
			return err
		}
		device, err := h.DiskDevice()
		if err := errors.Join(err, h.MountBinaries(ctx), h.StartDaemon(ctx)); err != nil {
			return err
		}
		r.nodes = append(r.nodes, &node{Host: h, device: device})
	}
	if err := r.cluster.Form(maxManagers, lab.Typed(ctx)); err != nil {
		return err
	}
	return lab.Poll(ctx, time.Minute, "all nodes are ready", func() bool {
		p := r.nodes[0].status(ctx)
		return p.current() && p.Nodes.Well == len(r.nodes) && len(p.Problems) == 0
	})
}

// pushImages pushes PostgreSQL, and an image of web for each release.
func (r *run) pushImages(ctx context.Context, events []event) error {
	errs := []error{r.cluster.PushSoftware(ctx, "postgres"), r.cluster.PushApp("v1")}
	version := 1
	for _, e := range events {
		if e.kind == opRelease || e.kind == opBadRelease {
			version++
			errs = append(errs, r.cluster.PushApp(fmt.Sprintf("v%d", version)))
		}
	}
	return errors.Join(errs...)
}

// play runs the workload and the checks during the scheduled events and until the cluster has
// recovered.
func (r *run) play(ctx context.Context, events schedule) {
	r.start = time.Now()
	r.logf("OPERATION first deployment")
	r.disturb()
	ctx, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { r.writeRows(ctx) })
	background.Go(func() { r.observe(ctx) })
	background.Go(func() { r.watchWriters(ctx) })
	for _, n := range r.nodes {
		background.Go(func() { r.supervise(ctx, n) })
	}

	for _, phase := range [][]event{events.deployment, events.main} {
		if len(r.failures()) == 0 {
			r.runEvents(ctx, phase, r.do)
			r.checkRecovery(ctx)
			r.deployed = true
		}
	}
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	r.logf("%d rows were acknowledged", len(r.ledger.acknowledged))
}

func (r *run) do(ctx context.Context, e event) error {
	if slices.Contains(operations, e.kind) {
		return r.operate(ctx, e)
	}
	return r.inject(ctx, e)
}

// runEvents starts each event at its time, and returns when all have ended.
func (r *run) runEvents(ctx context.Context, events []event, do func(context.Context, event) error) {
	var scheduled sync.WaitGroup
	start := time.Now()
	for _, e := range events {
		if sleep.For(ctx, time.Until(start.Add(e.at))) != nil {
			break
		}
		scheduled.Go(func() {
			if err := do(ctx, e); err != nil {
				r.failf(checkHarness, "%s: %v", e.kind, err)
			}
		})
	}
	scheduled.Wait()
}

// manager returns the manager that most recently reported a leader.
func (r *run) manager() *node { return r.nodes[r.managerIndex.Load()] }

// skipManager sends further commands to the manager after n.
func (r *run) skipManager(n *node) {
	r.managerIndex.Store(int32((slices.Index(r.nodes, n) + 1) % min(len(r.nodes), maxManagers)))
}

func (r *run) gitswarm(ctx context.Context, args ...string) error {
	_, err := lab.Typed(ctx)(r.manager().Host, args...)
	return err
}

func (r *run) awaitRollout(ctx context.Context, commit string) error {
	return r.awaitStatus(ctx, commit, 0)
}

// awaitStatus waits for the end of a rollout, and expects an exit code of `status --wait`. It waits
// in stages, because the lab kills a command that takes many minutes.
func (r *run) awaitStatus(ctx context.Context, commit string, want int) error {
	const timedOut = 3
	for deadline := time.Now().Add(r.recovery); ; {
		text, exit := r.manager().Run(ctx, "status", databaseStack, "--wait", "--revision", commit, "--timeout", "3m")
		if exit == want {
			return nil
		}
		if exit != timedOut || time.Now().After(deadline) {
			return fmt.Errorf("gitswarm status --wait exited with %d instead of %d: %s", exit, want, text)
		}
	}
}

func (r *run) node(name string) *node {
	if at := slices.IndexFunc(r.nodes, func(n *node) bool { return n.Name == name }); at >= 0 {
		return r.nodes[at]
	}
	return nil
}

// await polls a condition until it returns nil, and otherwise records that the cluster did not recover.
func (r *run) await(ctx context.Context, condition func() error) error {
	for deadline := time.Now().Add(r.recovery); ; {
		err := condition()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || sleep.For(ctx, time.Second) != nil {
			r.failf(checkRecovery, "after %s: %v", r.recovery, err)
			return err
		}
	}
}

func (r *run) expect(c check, violation error) {
	if violation != nil {
		r.failf(c, "%v", violation)
	}
}

var goPanic = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)

// checkPanics finds crashes that supervise has hidden by restarting the daemon.
func (r *run) checkPanics() {
	for _, n := range r.nodes {
		if line := goPanic.FindString(n.Log(maxLogSize)); line != "" {
			r.failf(checkPanic, "%s: %s", n.Name, line)
		}
	}
}

// saveLogs writes the timeline, the daemons' logs and the cluster's view of itself.
func (r *run) saveLogs(ctx context.Context, parent string, seed uint64) (dir string, err error) {
	if dir, err = os.MkdirTemp(parent, fmt.Sprintf("gitswarm-chaos-seed%d-", seed)); err != nil {
		return "", fmt.Errorf("save logs: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	files := map[string]string{"timeline.txt": r.String()}
	for _, n := range r.nodes {
		files[n.Name+".log"] = n.Log(maxLogSize)
		files[n.Name+"-status.txt"], _ = n.Run(ctx, "status", "--all")
	}
	if len(r.nodes) > 0 {
		files["events.txt"], _ = r.manager().Run(ctx, "events")
		files["volumes.txt"], _ = r.manager().Run(ctx, "volume", "ls")
		files["backups.txt"], _ = r.manager().Run(ctx, "volume", "backups")
		files["database.log"], _ = r.manager().Run(ctx, "logs", databaseStack)
		for _, stack := range []string{webStack, databaseStack} {
			files[stack+"-tasks.txt"], _ = r.manager().Run(ctx, "ps", "--all", stack)
		}
	}
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir, err
}
