package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/manager/internal/outage"
	"github.com/gitswarm/gitswarm/manager/internal/standby"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	outageHorizon = 2 * time.Minute  // of simulated time
	outageTimeout = 30 * time.Second // of real time, including the wait for other simulations
)

var errOutageTimeout = fmt.Errorf("the simulation took longer than %s; try again with fewer nodes, or when the leader is less busy", outageTimeout)

// PlanOutage predicts what would happen if nodes failed now. It changes nothing, and holds no lock that
// the leader needs.
func (m *Manager) PlanOutage(ctx context.Context, request outageplan.Request) (outageplan.Prediction, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, outageTimeout, errOutageTimeout)
	defer cancel()
	select {
	case m.predicting <- struct{}{}:
		defer func() { <-m.predicting }()
	case <-ctx.Done():
		return outageplan.Prediction{}, fmt.Errorf("plan outage: %w", context.Cause(ctx))
	}
	report, err := m.planOutage(ctx, request)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return outageplan.Prediction{}, fmt.Errorf("plan outage: %w", err)
	}
	return report, nil
}

func (m *Manager) planOutage(ctx context.Context, request outageplan.Request) (none outageplan.Prediction, err error) {
	sim, err := m.newSimulation()
	if err != nil {
		return none, err
	}
	before, now := sim.store.View(), sim.store.Now()
	for _, id := range request.Nodes {
		if err := sim.propose(ctx, store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeDown}}); err != nil {
			return none, err
		}
	}
	var voters []swarm.NodeID
	for _, member := range m.store.Members() {
		if member.Voter {
			voters = append(voters, member.Node)
		}
	}
	managers := outage.ManagersOf(voters, sim.store.View().Nodes())
	if !managers.QuorumLost {
		if err := sim.run(ctx); err != nil {
			return none, err
		}
	}

	// Only stacks that the outage can have affected are compared.
	stacks := sim.changed
	for _, id := range request.Nodes {
		for _, task := range before.TasksOn(id) {
			stacks[task.Service.Stack()] = true
		}
	}
	for record := range before.EachStack() {
		stacks[record.Name] = stacks[record.Name] || managers.QuorumLost
	}
	maps.DeleteFunc(stacks, func(_ swarm.StackName, affected bool) bool { return !affected })
	report := outage.Compare(request, managers, sim.snapshot(ctx, before, now, stacks), sim.snapshot(ctx, sim.store.View(), now, stacks))
	return report, sim.unreadable
}

// A simulation runs the leader's reconcile loop and failovers on a fork of the state, in simulated
// time. Package outage stands in for the nodes.
type simulation struct {
	*advancer
	fork       *store.Fork
	changes    *store.Subscription
	changed    map[swarm.StackName]bool // stacks that any command has touched
	unplayed   map[swarm.StackName]bool // stacks that have changed since the nodes last responded
	unreadable error                    // of a revision that a snapshot needed
}

func (m *Manager) newSimulation() (*simulation, error) {
	fork, err := m.store.Fork()
	if err != nil {
		return nil, err
	}
	// The config leaves out everything that reaches beyond the state, such as agents and backups.
	forked, err := newClusterState(Config{
		Node: m.config.Node, Store: fork.Store, Blobs: m.blobs, Pool: m.config.Pool, APIListen: m.config.APIListen, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	forked.state.ShareContents(m.state)
	return &simulation{
		advancer: newAdvancer(&renderer{clusterState: forked, rules: m.rules}),
		fork:     fork, changes: fork.Store.Subscribe(), changed: make(map[swarm.StackName]bool),
		unplayed: make(map[swarm.StackName]bool),
	}, nil
}

// run simulates outageHorizon. As in a real outage, replicas without volumes are rescheduled first,
// because a failover waits for the lost node's lease.
func (s *simulation) run(ctx context.Context) error {
	began := s.store.Now()
	failovers := standby.NewSimulation(s.volumes.StandbyConfig(), began.Add(swarm.LeaseDuration))
	for elapsed := time.Duration(0); elapsed < outageHorizon; elapsed += swarm.LeaseDuration {
		if err := s.runUntil(ctx, began.Add(elapsed)); err != nil {
			return err
		}
		if err := failovers.Step(ctx); err != nil {
			return err
		}
	}
	return s.runUntil(ctx, began.Add(outageHorizon))
}

// runUntil is advancer.follow in simulated time. The nodes respond in no time, but only once
// the leader has nothing left to decide: its steps are much faster than a container starts or stops.
func (s *simulation) runUntil(ctx context.Context, end time.Time) error {
	for ctx.Err() == nil {
		index := s.store.View().Index()
		if err := s.step(ctx); err != nil {
			return err
		}
		if s.store.View().Index() > index || s.queue.Unfinished() {
			continue
		}
		next, waits := s.queue.Deadlines.Next()
		if !waits || next.After(end) {
			s.fork.SetNow(end)
			return nil
		}
		s.fork.SetNow(next)
	}
	return ctx.Err()
}

func (s *simulation) step(ctx context.Context) error {
	changes, _ := s.changes.Take()
	for _, name := range changes.Stacks {
		s.changed[name], s.unplayed[name] = true, true
	}
	index := s.store.View().Index()
	for _, batch := range s.queue.Next(s.store.View(), changes, s.store.Now()) {
		if err := s.advanceAll(ctx, batch); err != nil {
			return err
		}
	}
	view := s.store.View()
	if changes.Everything {
		for record := range view.EachStack() {
			s.unplayed[record.Name] = true
		}
	}
	if view.Index() > index || s.queue.Unfinished() {
		return nil
	}
	defer clear(s.unplayed)
	return s.playNodes(ctx, view, slices.Sorted(maps.Keys(s.unplayed)))
}

// playNodes reports what the nodes that are up do with the tasks of the stacks, and with dropped volumes.
func (s *simulation) playNodes(ctx context.Context, view *store.View, stacks []swarm.StackName) error {
	var report store.ReportStatus
	for _, name := range stacks {
		for task := range view.EachTask(name) {
			if !task.Status.State.Live() || isLost(view, task.Node) {
				continue
			}
			if next, changes := outage.NextStatus(*task, s.startFailure(view, *task)); changes {
				report.Tasks = append(report.Tasks, store.TaskReport{Task: task.ID, Status: next})
			}
		}
	}
	var errs []error
	if len(report.Tasks) > 0 {
		errs = append(errs, s.propose(ctx, store.Command{ReportStatus: &report}))
	}
	if removed := slices.DeleteFunc(view.DroppedVolumes(), func(v swarm.KeptVolume) bool { return isLost(view, v.Node) }); len(removed) > 0 {
		errs = append(errs, s.propose(ctx, store.Command{DropVolumes: removed}))
	}
	return errors.Join(errs...)
}

// startFailure returns why a node would refuse a task that it has yet to prepare, or "".
func (s *simulation) startFailure(view *store.View, task swarm.Task) string {
	if task.Status.State >= swarm.TaskPrepared {
		return ""
	}
	if task.DataNode != "" && task.DataNode != task.Node {
		return "its data directory is on " + hostname(view, task.DataNode) + "; it starts elsewhere only if that is a shared mount"
	}
	service, _ := s.serviceOfTask(view, task)
	image, _ := view.ClusterImage(service.Task.Manifest)
	if !image.Pushed || view.ImageAvailable(image.Manifest) || len(view.BackupTargets()) > 0 {
		return ""
	}
	for _, user := range image.Services { // any node that runs the image can serve it
		for other := range view.EachTask(user.Stack()) {
			if other.Service == user && other.Status.State.Running() && !isLost(view, other.Node) {
				return ""
			}
		}
	}
	return "no other node has image " + image.Name()
}

// snapshot returns what package outage reads of a view, with the tasks of the given stacks.
func (s *simulation) snapshot(ctx context.Context, view *store.View, now time.Time, stacks map[swarm.StackName]bool) status.Snapshot {
	snapshot := status.Read(view, now, func(digest swarm.Digest) (*swarm.Stack, error) {
		stack, err := s.content(ctx, digest)
		if err != nil {
			s.unreadable = fmt.Errorf("read revision %s: %w", digest, err)
		}
		return stack, err
	}, slices.Collect(maps.Keys(stacks))...)
	if len(stacks) == 0 {
		clear(snapshot.Tasks)
	}
	return snapshot
}
