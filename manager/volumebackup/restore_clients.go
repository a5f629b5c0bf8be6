package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The clients of a restore are the services that depend on its data. They stop for the switch, which also
// ends their connections and caches. The reconciler then runs their migrations and starts them again.

// maxStartFailures is how often a migration or a client may fail on restored data before the restore reports
// it. A server without a health check may refuse the first attempt.
const maxStartFailures = 3

// addClients records the clients of a new restore, and whether it fills a preview.
func (t *term) addClients(ctx context.Context, job *restoreJob) error {
	if job.Staging.Drill || job.Service == "" {
		return nil
	}
	if !t.Store.Speaks(swarm.ChangeLevel) {
		job.Staging.SkipPreStart = false // nothing runs again
		return nil
	}
	view := t.Store.View()
	job.Staging.Preview = cmp.Or(job.Staging.Preview, filledPreview(view, job.Restore))
	if job.unused {
		return nil
	}
	var clients, migrations []swarm.ServiceID
	for record := range view.EachStack() {
		own := record.Name == job.Service.Stack()
		stack, err := t.contents(ctx, status.Target(*record).Content)
		if err != nil && own {
			return err
		}
		if stack == nil || record.Removing {
			continue
		}
		for _, name := range clientsIn(view, *record, stack, job, record.IsStopped()) {
			clients = append(clients, swarm.NewServiceID(record.Name, name))
		}
		for _, name := range clientsIn(view, *record, stack, job, true) { // a hold also covers those that keep running
			if migration.Defines(stack, name) && t.Store.Speaks(swarm.DefaultsLevel) {
				migrations = append(migrations, swarm.NewServiceID(record.Name, name))
			}
		}
	}
	job.Staging.Clients, job.Staging.Migrations = swarm.NewServiceSet(clients...), swarm.NewServiceSet(migrations...)
	if job.Staging.SkipPreStart = job.Staging.SkipPreStart || continuesHold(view, job); !job.Staging.SkipPreStart {
		keepsRunning := func(id swarm.ServiceID) bool { return !slices.Contains(clients, id) }
		job.Staging.Migrations = swarm.NewServiceSet(slices.DeleteFunc(migrations, keepsRunning)...)
	}
	return nil
}

// clientsIn returns the clients of a restore in one stack. It returns none if stopping the services that mount
// the volume is all that is needed.
func clientsIn(view *store.View, record swarm.StackRecord, stack *swarm.Stack, job *restoreJob, allMayStop bool) (names []string) {
	services, own := stack.WithoutPreStart().Services, record.Name == job.Service.Stack()
	mounts := func(s swarm.Service) bool {
		return s.Task.MountsVolume(record.Name, job.Volume)
	}
	migrates := func(s swarm.Service) bool { return migration.Defines(stack, s.Name) }
	servers := dependenciesOf(services, job.Service.Name())
	// Other replicas keep serving their own data, so their connections stay valid.
	replaced := ownership.ReplacedBy(job.Restore, view.CopiesOf(job.Volume))
	partial := slices.ContainsFunc(view.CopiesOf(job.Volume), func(v swarm.KeptVolume) bool {
		isReplaced := slices.ContainsFunc(replaced, func(other swarm.KeptVolume) bool { return other.Node == v.Node })
		return v.Current() && (!isReplaced || ownership.Remaining(job.Restore, v) != "")
	})
	isClient := func(s swarm.Service) bool {
		switch {
		case own && job.Staging.Set != "":
			return true
		case s.Quorum != "" && !allMayStop: // its members never stop together
			return false
		case mounts(s) || slices.ContainsFunc(stack.PreStartSteps(s.Name), func(step *swarm.Service) bool { return mounts(*step) }):
			return true
		case (partial || job.service.Quorum != "") && !allMayStop:
			return false
		case slices.ContainsFunc(s.DependsOn, func(d swarm.Dependency) bool { return slices.Contains(names, d.Service) }):
			return true
		case !own:
			return migrates(s) && isDatabase(job.service) &&
				migration.ShareNetwork(view.Networks(), record.Name, s, job.Service.Stack(), job.service)
		}
		return !slices.Contains(servers, s.Name) && (migrates(s) || isDatabase(job.service) && !isDatabase(s))
	}
	needed := false
	for before := -1; len(names) > before; {
		before = len(names)
		for _, s := range services {
			if !slices.Contains(names, s.Name) && isClient(s) {
				replicas, _ := record.ReplicasOf(&s)
				restarts := !mounts(s) && !s.Mode.Job() && (replicas > 0 || s.Mode.PerNode())
				names, needed = append(names, s.Name), needed || restarts || migrates(s) || job.Staging.Set != ""
			}
		}
	}
	if !needed {
		return nil
	}
	return names
}

// dependenciesOf returns a service and all that it depends on, directly or through others.
func dependenciesOf(services []swarm.Service, name string) []string {
	names := []string{name}
	for i := 0; i < len(names); i++ {
		service, _ := (&swarm.Stack{Services: services}).Service(names[i])
		for _, d := range service.DependsOn {
			if !slices.Contains(names, d.Service) {
				names = append(names, d.Service)
			}
		}
	}
	return names
}

// awaitHalted waits until the clients of a restore have stopped on all reachable nodes. That includes tasks
// that only wait for the volume: after the switch, they would start ahead of the migrations.
func (t *term) awaitHalted(ctx context.Context, r swarm.Restore) error {
	return retryFor(ctx, stopTimeout, func() error {
		view := t.Store.View()
		for _, id := range r.Staging.Clients.List() {
			for _, task := range view.Tasks(id.Stack()) {
				unplaced := task.Node == "" && task.Desired <= swarm.DesiredRun
				if task.Service == id && task.Run == nil && !task.Job && task.Status.State.Live() && (unplaced || nodeReady(view, task.Node)) {
					return fmt.Errorf("task %s, which depends on the data, did not stop", task.ID)
				}
			}
		}
		return nil
	})
}

// clientState is how far a client has come since the switch.
type clientState struct {
	err       error // nil once it works
	failed    bool  // it has been tried often enough
	migration bool  // err concerns a pre_start step or a one-shot service
	active    bool  // a task of it is still starting on a reachable node
}

// awaitClients waits until the clients of a restore work, and otherwise returns the state of the one to blame.
func (t *term) awaitClients(ctx context.Context, r swarm.Restore) (worst clientState) {
	progress, deadline := time.Now(), time.Now().Add(startTimeout)
	worst.err = retryFor(ctx, restoreTimeout, func() error {
		view := t.Store.View()
		worst = clientState{}
		for _, id := range r.Staging.Clients.List() {
			state, patience := t.clientState(ctx, view, id)
			if state.err == nil {
				continue
			}
			if now := time.Now(); state.active {
				progress = slices.MaxFunc([]time.Time{progress, now.Add(patience)}, time.Time.Compare)
			}
			if state.active && state.migration { // a step has its own deadline
				deadline = time.Now().Add(startTimeout)
			}
			if worst.err == nil || cmp.Or(compareBool(state.failed, worst.failed), compareBool(state.migration, worst.migration)) > 0 {
				worst = state
			}
		}
		if worst.err != nil && (worst.failed || time.Since(progress) > placeTimeout || time.Now().After(deadline)) {
			return finalError{worst.err}
		}
		return worst.err
	})
	return worst
}

// clientState also returns how long the service's restart policy may leave it without a task.
func (t *term) clientState(ctx context.Context, view *store.View, id swarm.ServiceID) (state clientState, patience time.Duration) {
	record, _ := view.Stack(id.Stack())
	stack, err := t.contents(ctx, status.Target(record).Content)
	service, exists := stack.Service(id.Name())
	mark, oneShot := record.Restored[id.Name()], exists && stack.Awaits(id.Name())
	wanted, _ := record.ReplicasOf(&service)
	resting := record.IsStopped() || record.IsIdle() || record.Removing || wanted == 0 && !service.Mode.PerNode()
	if !exists || resting || service.Schedule.Line != "" || oneShot && mark.SkipPreStart || !oneShot && service.Mode.Job() {
		return clientState{err: err}, 0
	}
	tasks := slices.DeleteFunc(view.Tasks(id.Stack()), func(task swarm.Task) bool {
		return task.Service != id || task.Run != nil && !task.IsPreStart()
	})
	slices.SortStableFunc(tasks, func(a, b swarm.Task) int { return a.Created.Compare(b.Created) })
	state = t.judgeClient(view, service, tasks, mark, max(wanted, 1), oneShot)
	if state.err != nil {
		state.err = fmt.Errorf("%s: %w", id, state.err)
	}
	return state, service.Restart.Delay
}

// judgeClient judges the tasks of a client, which are sorted oldest first.
func (t *term) judgeClient(view *store.View, service swarm.Service, tasks []swarm.Task, mark swarm.RestoreMark, wanted int, oneShot bool) (state clientState) {
	type attempt struct {
		replica swarm.Replica
		step    string
	}
	failures, works := make(map[attempt]int), make(map[attempt]bool)
	state = clientState{err: errors.New("it has not started"), migration: oneShot}
	for _, task := range tasks {
		key, now := attempt{replica: task.Replica()}, task.Status.State
		if task.IsPreStart() {
			key.step = task.Run.Step
		}
		switch {
		case task.Created.Before(mark.At): // a service that has finished is not started again
			works[key] = !oneShot && service.Completed([]swarm.Task{task})
		case now.Live():
			steady := now == swarm.TaskHealthy && nodeReady(view, task.Node) && t.Store.Now().Sub(task.Status.Healthy) >= verifyTime
			done := steady && key.step == "" && isReplica(task) && !oneShot // it is no reason to wait for replicas without a node
			state.active = state.active || nodeReady(view, task.Node) && !done
			state.migration = state.migration || key.step != ""
			if key.step == "" && isReplica(task) {
				works[key] = steady && !oneShot
			}
			if task.Node == "" && task.Status.Message != "" {
				state.err = errors.New(task.Status.Message)
			}
		case now == swarm.TaskComplete && (key.step != "" || oneShot || service.Completed([]swarm.Task{task})):
			delete(failures, key)
			works[key], state.migration = true, oneShot
		case task.Excused == "" && (key.step != "" || task.Desired <= swarm.DesiredRun), key.step != "" && now == swarm.TaskStopped:
			failures[key]++
			state.err, state.migration = exitError(task.ID, task.Status), oneShot || key.step != ""
			if key.step != "" {
				state.err = fmt.Errorf("%s failed: %w", key.step, state.err)
			}
			if now == swarm.TaskStopped || key.step == "" && service.Restart.Condition == swarm.RestartNone { // a timeout, or the only attempt
				failures[key] = maxStartFailures
			}
		}
	}
	for key, ok := range works {
		if ok && key.step == "" {
			wanted--
		}
	}
	for _, count := range failures {
		state.failed = state.failed || count >= maxStartFailures
	}
	if wanted <= 0 {
		return clientState{}
	}
	return state
}

// awaitApplication waits for the services of a restore that has switched, and returns why they do not work.
func (t *term) awaitApplication(ctx context.Context, r swarm.Restore) clientState {
	switch {
	case r.Service != "" && othersLost(t.Store.View(), r): // their restores cannot begin until this one has ended
		return clientState{err: fmt.Errorf("%s may need its other replicas", r.Service)}
	case r.Staging.Clients != "" && r.Staging.OnlyIfLost: // a site recovery waits for its stacks by itself
		return clientState{}
	case r.Staging.Clients != "":
		return t.awaitClients(ctx, r)
	}
	err := t.awaitService(ctx, r, startTimeout)
	if err == nil {
		return clientState{}
	}
	task, _ := newestReplica(t.Store.View(), r)
	return clientState{err: fmt.Errorf("%s: %w", r.Service, err), failed: task.Status.State == swarm.TaskFailed}
}

// judgeApplication notes in r why the application does not work. That is a Problem, unless the application only
// waits for other data, which has to be restored next.
func (t *term) judgeApplication(ctx context.Context, r *swarm.Restore, state clientState) {
	if state.err == nil {
		return
	}
	text, lost := state.err.Error(), t.missingData(ctx, *r)
	if lost != "" {
		text += "; " + lost
	}
	switch {
	case r.Staging.OnlyIfLost, lost != "" && !state.failed && r.Staging.Set == "":
		r.Staging.Warning = strings.TrimSpace(r.Staging.Warning + "\nthe application may not be running yet: " + text)
	case state.migration && !r.Staging.SkipPreStart:
		r.Problem = "the data is restored, but its migration did not succeed: " + text +
			"\nto start without it, repeat the command with --skip-pre-start"
	default:
		r.Problem = fmt.Sprintf("the data is restored, but the application does not run: %s\nsee `gitswarm status %s`", text, r.Service.Stack())
	}
}

// missingData names a volume of a restore's stack whose data is lost or is being restored, or returns "".
func (t *term) missingData(ctx context.Context, r swarm.Restore) string {
	view := t.Store.View()
	record, _ := view.Stack(r.Service.Stack())
	services, _ := t.runningServices(ctx, view, record) // without them, the restored volume is still checked
	volumes := []swarm.VolumeID{r.Volume}
	for _, service := range services {
		volumes = append(volumes, placement.MountedVolumes(record.Name, service)...)
	}
	for _, volume := range volumes {
		list, name := copiesOf(view, volume).WithoutSeeds(), view.VolumeName(volume).Shown()
		live := list.OfKind(copies.Live)
		lost, found := live.Where(func(c copies.Copy) bool { return !c.Usable() }).Newest()
		switch other, restoring := view.Restoring(volume); {
		case found && len(live) > 1:
			return fmt.Sprintf("volume %s has lost the data of %s, so restore that too", name, volumeslots.Describe(lost.Slots))
		case found, len(live) == 0 && len(list) > 0:
			return fmt.Sprintf("volume %s has lost its data, so restore that too", name)
		case restoring && other.Key() != r.Key() && !other.SameSet(r):
			return fmt.Sprintf("volume %s is still being restored", name)
		}
	}
	return ""
}
