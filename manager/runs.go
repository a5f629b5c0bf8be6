package manager

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/runs"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A run is a task that is not one of a service's replicas: a one-off command from `gitswarm run`,
// or one execution of a cron job. Package runs decides each run's next step.

// endRunTimeout limits the cleanup of a run whose client has disconnected. Any remaining work is
// done by the stack's next reconciliation or by the next leader.
const endRunTimeout = 10 * time.Second

// attachedRuns is the set of runs whose clients are connected to this manager. After a failover,
// runs started through the previous leader are missing from the set. They are stopped, because
// their clients have lost the connection.
type attachedRuns struct {
	mu  sync.Mutex
	ids map[swarm.TaskID]bool
}

func (a *attachedRuns) put(id swarm.TaskID, attached bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ids == nil {
		a.ids = make(map[swarm.TaskID]bool)
	}
	if a.ids[id] = attached; !attached {
		delete(a.ids, id)
	}
}

func (a *attachedRuns) all() map[swarm.TaskID]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.ids)
}

// StartRun starts a one-off task of a service.
func (m *Manager) StartRun(ctx context.Context, order control.RunOrder, by string) (swarm.TaskID, error) {
	m.allocating.Lock()
	defer m.allocating.Unlock()
	for {
		id, err := m.startRun(ctx, order, by)
		switch {
		case errors.Is(err, store.ErrStale): // lost a race with a commit or another user; retry
			continue
		case err != nil:
			return "", fmt.Errorf("run %s: %w", order.Service, err)
		}
		return id, nil
	}
}

func (m *Manager) startRun(ctx context.Context, order control.RunOrder, by string) (swarm.TaskID, error) {
	view, name := m.store.View(), order.Service.Stack()
	stackView, found, err := m.viewStack(ctx, view, name)
	if err != nil {
		return "", err
	}
	if !found || stackView.Record.Removing {
		return "", errNoStack
	}
	service, revision, err := m.serviceToRun(ctx, stackView, order.Service.Name())
	if err != nil {
		return "", err
	}

	if err := m.checkStart(ctx, view, stackView.Record, status.Target(stackView.Record), service.Name); err != nil {
		return "", err
	}
	if err := m.checkConcurrency(view, name, service); err != nil {
		return "", err
	}

	run := swarm.Run{Of: service.Spec, By: by, Attached: order.Attached}
	run.Rerun = service.Schedule.Line != "" && !order.Attached && !hasOverrides(order) && m.store.Speaks(swarm.VariablesLevel)
	if order.Timeout > 0 {
		run.Until = m.store.Now().Add(order.Timeout)
	}
	decide := store.Decide{Decision: swarm.Decision{Stack: name, Version: stackView.Record.Version}}
	spec := runs.Spec(service, order.Once, order.User, order.WorkingDir)
	if err := m.checkServerRun(ctx, stackView, service, spec); err != nil {
		return "", err
	}
	task, err := m.createRun(ctx, view, stackView, service, revision, spec, run, &decide)
	if err != nil {
		return "", err
	}
	decide.Decision.Events = []swarm.Event{{
		Kind: "operator", Stack: name, Service: service.Name, Task: task.ID, Revision: revision, Text: fmt.Sprintf("%s was started by %s", task.ID, by),
	}}

	m.attached.put(task.ID, order.Attached)
	if err := m.propose(ctx, store.Command{By: by, At: m.store.Now(), Decide: &decide}); err != nil {
		m.attached.put(task.ID, false)
		return "", err
	}
	return task.ID, nil
}

// hasOverrides reports whether a run would differ from the service's own process.
func hasOverrides(order control.RunOrder) bool {
	once := order.Once
	return once.Waits || len(once.Entrypoint)+len(once.Command)+len(once.Env) > 0 || order.User != "" || order.WorkingDir != ""
}

// checkConcurrency rejects a manual run of a cron job whose concurrency policy forbids overlapping
// runs.
func (m *Manager) checkConcurrency(view *store.View, stack swarm.StackName, service swarm.Service) error {
	_, tasks := swarm.SplitRuns(view.Tasks(stack))
	down, gone := lostNodes(view, tasks)
	other, found := runs.Conflict(runs.View{Tasks: tasks, Down: down, Gone: gone, Attached: m.attached.all()}, service)
	if !found {
		return nil
	}
	return failure.Conflict(
		fmt.Sprintf("%s is still running, and cron job %s has concurrency: %s", other.ID, other.Service, service.Schedule.Overlap),
		fmt.Sprintf("wait until it finishes, or inspect it: gitswarm exec %s -- sh", other.ID))
}

// createRun adds the task of a new run to the pending store command. The caller must hold
// s.allocating.
func (s *clusterState) createRun(ctx context.Context, view *store.View, stackView reconciler.View, service swarm.Service, revision swarm.Revision, spec swarm.TaskSpec, run swarm.Run, decide *store.Decide) (swarm.Task, error) {
	id := swarm.NewServiceID(stackView.Record.Name, service.Name)
	task := swarm.Task{
		ID: swarm.TaskID(string(id) + ".run." + randomHex(4)), Service: id, Revision: revision, Job: true, Desired: swarm.DesiredRun, Run: &run,
	}
	var err error
	if task.Spec, err = s.put(ctx, spec); err != nil {
		return task, err
	}
	if err := s.placer.AssignRun(view, stackView, service, &task, decide); err != nil {
		return task, err
	}
	decide.Decision.Create = append(decide.Decision.Create, task)
	return task, nil
}

func randomHex(length int) string {
	buf := make([]byte, length)
	_, _ = rand.Read(buf) // crypto/rand.Read never returns an error
	return hex.EncodeToString(buf)
}

// serviceToRun returns the named service from the stack's current target revision.
func (m *Manager) serviceToRun(ctx context.Context, stackView reconciler.View, name string) (swarm.Service, swarm.Revision, error) {
	target := status.Target(stackView.Record)
	stack, err := m.content(ctx, target.Content)
	switch {
	case err != nil:
		return swarm.Service{}, "", err
	case stack == nil:
		return swarm.Service{}, "", fmt.Errorf("no revision of the stack has been accepted yet: %s", problemText(stackView.Record))
	}
	service, found := stack.Service(name)
	switch {
	case !found:
		return service, "", known(stack, []string{name})
	case service.Task.NetworkOf != "":
		return service, "", fmt.Errorf("the service shares the network of %s, which is not supported for one-off tasks: use `gitswarm exec`", service.Task.NetworkOf)
	case service.Task.PIDOf != "" || service.Task.IPCOf != "":
		return service, "", fmt.Errorf("the service shares the PID or IPC namespace of %s, which is not supported for one-off tasks: use `gitswarm exec`", cmp.Or(service.Task.PIDOf, service.Task.IPCOf))
	}
	return service, target.Revision, nil
}

// EndRun stops and removes a run whose client has disconnected.
func (m *Manager) EndRun(id swarm.TaskID) {
	m.attached.put(id, false)
	task, found := m.store.View().Task(id)
	if !found {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), endRunTimeout)
	defer cancel()
	if _, err := m.advanceRuns(ctx, task.Service.Stack()); err != nil && !errors.Is(err, store.ErrNotLeader) {
		m.log.Error("failed to stop run after its client disconnected; retrying", "task", id, "err", err)
	}
}

// runsController starts, stops and prunes cron jobs and one-off tasks. Its keys are stack names.
func (s *clusterState) runsController() controller.Controller {
	reconcile := func(ctx context.Context, r controller.Request) (time.Time, error) {
		return s.advanceRuns(ctx, swarm.StackName(r.Key))
	}
	return controller.Controller{Name: "runs", Store: s.store, Keys: s.stacksWithRuns, Reconcile: reconcile}
}

// stacksWithRuns returns the stacks whose runs may need attention. These are the stacks that
// changed, and the stacks that have a run on a node that changed.
func (s *clusterState) stacksWithRuns(changes store.Touched) (names []string) {
	view := s.store.View()
	for _, name := range changedStacks(view, changes) {
		names = append(names, string(name))
	}
	for _, id := range changes.Written {
		for _, task := range view.TasksOn(id) {
			if task.Run != nil {
				names = append(names, string(task.Service.Stack()))
			}
		}
	}
	return names
}

// changedStacks returns the stacks that changed, some possibly twice.
func changedStacks(view *store.View, changes store.Touched) []swarm.StackName {
	names := slices.Clip(changes.Stacks)
	if changes.Everything {
		for record := range view.EachStack() {
			names = append(names, record.Name)
		}
	}
	return names
}

// advanceRuns advances all runs of a stack by one step. It returns when to call it again if nothing
// changes in the meantime.
func (s *clusterState) advanceRuns(ctx context.Context, name swarm.StackName) (requeueAt time.Time, err error) {
	if !s.hasRuns(ctx, name) || !s.store.Speaks(store.RunLevel) {
		return time.Time{}, nil
	}
	s.allocating.Lock()
	defer s.allocating.Unlock()
	for {
		requeueAt, err = s.stepRuns(ctx, name)
		if !errors.Is(err, store.ErrStale) {
			return requeueAt, err
		}
	}
}

// hasRuns reports whether the stack has runs or cron jobs. Most stacks have neither, and this check
// saves them from waiting for the allocation lock.
func (s *clusterState) hasRuns(ctx context.Context, name swarm.StackName) bool {
	view := s.store.View()
	for task := range view.EachTask(name) {
		if task.Run != nil && !task.IsPreStart() {
			return true
		}
	}
	record, _ := view.Stack(name)
	services, err := s.currentServices(ctx, record)
	isCronJob := func(service swarm.Service) bool { return service.Schedule.Line != "" }
	return err != nil || len(record.Due) > 0 || slices.ContainsFunc(services, isCronJob)
}

func (s *clusterState) stepRuns(ctx context.Context, name swarm.StackName) (requeueAt time.Time, err error) {
	view := s.store.View()
	record, found := view.Stack(name)
	_, tasks := swarm.SplitRuns(view.Tasks(name))
	tasks = slices.DeleteFunc(tasks, swarm.Task.IsPreStart) // the reconciler owns them
	services, err := s.currentServices(ctx, record)
	if err != nil || !found {
		return time.Time{}, err
	}
	cluster, _ := view.Cluster()
	now := s.store.Now()
	down, gone := lostNodes(view, tasks)
	decision, starts := runs.Advance(runs.View{
		Record: record, Tasks: tasks, Down: down, Gone: gone, Attached: s.attached.all(),
		History: cluster.Settings.Defaulted().TaskHistory, Services: services, Restores: view.Restores(),
		Next: cron.NextBehind(s.store.Behind()),
	}, now)
	decide := store.Decide{Decision: decision}
	if len(starts) > 0 {
		if err := s.startScheduled(ctx, view, name, starts, &decide, now); err != nil {
			return time.Time{}, err
		}
	}
	if decide.Decision.Empty() {
		return decide.Decision.AskAt, nil
	}
	return decide.Decision.AskAt, s.propose(ctx, store.Command{At: now, Decide: &decide})
}

// currentServices returns the services of the stack's current target revision.
func (s *clusterState) currentServices(ctx context.Context, record swarm.StackRecord) ([]swarm.Service, error) {
	if record.Removing || joint.Vacates(record) {
		return nil, nil
	}
	stack, err := s.content(ctx, status.Target(record).Content)
	if stack == nil {
		return nil, err
	}
	return stack.Services, err
}

// scheduledRevision returns the revision that cron jobs run. The stack is nil until the migrations of a first
// deployment have succeeded.
func (s *clusterState) scheduledRevision(ctx context.Context, record swarm.StackRecord) (swarm.Revision, *swarm.Stack, error) {
	target := status.Target(record)
	stack, errTarget := s.content(ctx, target.Content)
	healthy, errHealthy := s.content(ctx, record.Healthy.Content)
	if err := errors.Join(errTarget, errHealthy); err != nil || runs.Migrated(record, healthy, stack) {
		return target.Revision, stack, err
	}
	return record.Healthy.Revision, healthy, nil
}

// startScheduled starts at most one of the due cron jobs: the first that can be placed on a node.
// The other jobs wait until its task is committed, because they could otherwise be given the same
// addresses.
func (s *clusterState) startScheduled(ctx context.Context, view *store.View, name swarm.StackName, starts []runs.Start, decide *store.Decide, now time.Time) error {
	stackView, _, err := s.viewStack(ctx, view, name)
	if err != nil {
		return err
	}
	revision, stack, err := s.scheduledRevision(ctx, stackView.Record)
	if err != nil {
		return err
	}
	for _, start := range starts {
		service, _ := stack.Service(start.Service)
		if service.Schedule.Line == "" {
			start.Waits(&decide.Decision, "the stack's migration has not succeeded yet", now)
			continue
		}
		run := swarm.Run{Of: service.Spec, Due: start.At}
		_, err := s.createRun(ctx, view, stackView, service, revision, runs.Spec(service, swarm.Once{}, "", ""), run, decide)
		if err == nil {
			start.Began(&decide.Decision)
			return nil
		}
		start.Waits(&decide.Decision, err.Error(), now)
	}
	return nil
}

// lostNodes reports which of the tasks' nodes are down and which have left the cluster.
func lostNodes(view *store.View, tasks []swarm.Task) (down, gone map[swarm.NodeID]bool) {
	down, gone = make(map[swarm.NodeID]bool), make(map[swarm.NodeID]bool)
	for _, task := range tasks {
		node, found := view.Node(task.Node)
		down[task.Node], gone[task.Node] = found && node.State == swarm.NodeDown, !found
	}
	return down, gone
}
