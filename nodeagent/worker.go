package nodeagent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/internal/firststart"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// worker owns one task on the node, from the first word of it until nothing of
// it is left. Its own goroutine acts; others tell it what they saw.
type worker struct {
	agent  *Agent
	id     swarm.TaskID
	wake   chan struct{}
	probes sync.WaitGroup
	life   context.Context // of run

	hidden    hiddenCheck
	openPorts []swarm.Port // those that checkPorts has stopped waiting for; only run uses it

	observing sync.Mutex // orders the looks at its host directories

	mu       sync.Mutex
	known    bool                    // an assignment has spoken of the task: by name, or by silence
	want     *swarm.AssignedTask     // nil: the assignment does not name it
	task     swarm.AssignedTask      // as it was last assigned
	networks []swarm.AssignedNetwork // of its addresses, as they were last assigned
	callers  *swarm.Callers          // of its service, as they were last assigned; nil until then
	gone     uint64                  // index at which the assignment stopped naming it
	spec     *swarm.TaskSpec         // once it is fetched
	files    map[swarm.Digest][]byte // from Fetch to Create
	secrets  *redact.Redactor        // nil until Fetch, and for an adopted container until it is needed
	endpoint network.EndpointState
	beside   swarm.TaskID // whose processes or memory it shares; empty until that one runs
	seen     converge.Observed
	acting   converge.Verb
	halt     context.CancelFunc // ends the acting verb
	unprobe  context.CancelFunc // ends the probing; nil while there is none
	pulledAt time.Time          // when progress was last reported
	slow     bool               // preparingDelay has passed
	hooked   bool               // pre_stop has run
	reloaded time.Time          // when its program last got new files
	prepared time.Time          // when its entrypoint finished creating a database
	first    *firststart.Start  // of an adopted container, until run watches it
	specAt   uint64             // the number of the task's last reload when spec was read
	starting bool               // its container may begin to write at any moment
	database bool               // its image has the entrypoint of a database
	watching bool               // its host directories are being observed

	firstLooks map[string]int64 // the change time of each data directory when it was first read, by mount target

	lease   time.Duration // when its lease expires, by the runtime's lease clock
	listed  bool          // as a backend, in the assignment of the last network pass
	applied networkInputs // as the last network pass saw them

	kept    swarm.TaskStatus // on disk
	unsaved *kept            // the newest status that could not be written, if any
}

func newWorker(a *Agent, id swarm.TaskID) *worker {
	return &worker{agent: a, id: id, wake: make(chan struct{}, 1), seen: converge.Observed{Task: id}}
}

// run does what converge says, one verb at a time, until the task is forgotten
// or ctx ends.
func (w *worker) run(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	w.life = ctx
	defer w.probes.Wait()
	defer end()
	defer w.stopProbing()
	defer time.AfterFunc(preparingDelay, w.reportSlowPreparation).Stop()
	w.watchFirstStart(w.first)
	for {
		w.examineNewVolumes(ctx)
		w.checkHiddenFiles()
		portsDue := w.checkPorts()
		verb, status, say := w.decide()
		if say && verb == converge.Start && status == (swarm.TaskStatus{State: swarm.TaskPrepared}) {
			w.persist(status)
			time.AfterFunc(preparingDelay, w.reportSlowStart)
		} else if say {
			w.report(w.withOutput(ctx, w.withFinalWrites(ctx, w.withFinalFiles(ctx, status))))
		}
		if verb == converge.Forget && w.agent.forget(w) {
			return
		}
		if verb == converge.Stop {
			w.preStop(ctx)
		}
		if verb != converge.Rest && verb != converge.Forget {
			w.act(ctx, verb)
		}
		if verb == converge.Start {
			w.postStart(ctx)
		}
		w.keepProbing(ctx)
		w.keepWatchingDirectories(ctx)

		if verb != converge.Rest {
			if ctx.Err() != nil {
				return
			}
			continue
		}
		if !status.State.Live() {
			poke(w.agent.tidy) // a volume that was given up may have waited for this task
		}
		var retry <-chan time.Time
		if w.unsaved != nil && w.save(*w.unsaved) != nil {
			retry = time.After(saveRetryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-portsDue:
		case <-w.wake:
		}
	}
}

// decide asks converge what to do and what to say; say is false if that was
// said already.
func (w *worker) decide() (verb converge.Verb, status swarm.TaskStatus, say bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.known {
		return converge.Rest, status, false
	}
	w.seen.Saved = w.want == nil && w.agent.saves.reached(w.gone)
	status = converge.Status(w.want, w.seen)
	status.Message = w.secrets.String(status.Message)
	quick := status.State == swarm.TaskPreparing && w.seen.Pulled == 0 && !w.slow
	say = !quick && !sameStatus(status, w.seen.Last)
	w.seen.Last = status
	w.seen.Recovering = w.seen.Recovering && (status.Unready || status.State < swarm.TaskHealthy)
	verb = converge.Step(w.want, w.seen)
	if w.networkInputs() != w.applied && verb != converge.Attach { // which requests its own pass
		w.agent.passes.ask()
	}
	return verb, status, say
}

// preparingDelay is how long a task may be preparing, or prepared and about to start, before that is
// reported. No decision waits for these states, and most tasks leave them too soon to be worth a Raft
// entry. The progress of a pull and the reason for a wait are reported earlier.
const preparingDelay = 2 * time.Second

func (w *worker) reportSlowPreparation() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slow = true
	if w.seen.Last.State == swarm.TaskPreparing {
		w.agent.outbox.report(w.id, w.seen.Last)
	}
}

func (w *worker) reportSlowStart() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.Last.State == swarm.TaskPrepared && w.seen.Last.Message == "" {
		w.agent.outbox.report(w.id, w.seen.Last)
	}
}

func sameStatus(a, b swarm.TaskStatus) bool {
	if (a.Exit == nil) != (b.Exit == nil) || a.Exit != nil && *a.Exit != *b.Exit {
		return false
	}
	a.Exit, b.Exit = nil, nil
	return a == b
}

// report keeps a new state on disk and sends the status. The order matters: a
// manager never knows more than the agent will after a crash.
func (w *worker) report(status swarm.TaskStatus) {
	w.recordFinalUsage(status)
	w.persist(status)
	w.agent.outbox.report(w.id, status)
	if !status.State.Live() {
		w.agent.log.Info("task ended", "task", w.id, "state", status.State.String(), "reason", status.Message)
	}
}

// persist saves a new state. The steps before a container exists are repeated after a crash, so their
// states are not saved.
func (w *worker) persist(status swarm.TaskStatus) {
	w.mu.Lock()
	k := kept{Task: w.task, Networks: w.networks, Status: status}
	keep := status.State >= swarm.TaskPrepared && (status.State != w.kept.State || status.Reloads != w.kept.Reloads || status.Unready != w.kept.Unready)
	w.kept = status
	w.mu.Unlock()
	if keep {
		if err := w.save(k); err != nil {
			w.agent.log.Error("failed to save task status; retrying", "task", w.id, "err", err)
		}
	}
}

// saveRetryInterval is the pause after a task's status could not be saved.
const saveRetryInterval = time.Second

// save writes a status to disk, or leaves it for run to retry. Without the retry, a task that
// ended on a full disk would start again with the next daemon, next to its replacement.
// Only run calls it, and adopt before run begins.
func (w *worker) save(k kept) error {
	err := w.agent.keep.saveTask(k)
	if w.unsaved = nil; err != nil {
		w.unsaved = &k
	}
	return err
}

// assign tells the worker what is wanted of its task.
func (w *worker) assign(task swarm.AssignedTask, networks []swarm.AssignedNetwork) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.spec != nil && len(task.Implicit) != len(w.task.Implicit) {
		w.spec = new(w.spec.WithImplicitVolumes(task.Implicit))
	}
	w.known, w.want, w.task, w.gone = true, &task, task, 0
	if len(networks) > 0 {
		w.networks = networks
	}
	w.notify()
}

// release tells the worker that the assignment of index no longer names its
// task.
func (w *worker) release(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.known && w.want == nil {
		return
	}
	w.known, w.want, w.gone = true, nil, index
	w.notify()
}

// ended tells the worker that its container has. Word of one that is not there
// is late, and passed over.
func (w *worker) ended(exit runtime.Exit) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.Container == converge.Exited || w.seen.Container == converge.Absent {
		return
	}
	w.seen.Container = converge.Exited
	w.seen.Ended, w.seen.Exit, w.seen.OOM, w.seen.Lost = exit.At, exit.Code, exit.OOM, exit.Lost
	w.seen.NotExecutable = exit.NotExecutable
	if exit.Fenced {
		w.reviveFenced()
	}
	w.notify()
}

// notify wakes the worker and ends what it is doing if that is no longer to be
// done; a stop or a removal is always done to its end. The caller holds mu.
func (w *worker) notify() {
	final := w.acting == converge.Stop || w.acting == converge.Remove
	if w.halt != nil && !final && converge.Step(w.want, w.seen) != w.acting {
		w.halt()
	}
	poke(w.wake)
}

// keepProbing probes the container's health while it runs and has a check.
func (w *worker) keepProbing(ctx context.Context) {
	w.mu.Lock()
	running := w.known && w.seen.Container == converge.Running
	checkApplies := w.seen.Check != nil && !w.seen.Unhealthy() && !w.seen.Initializing
	probe := running && checkApplies
	if !probe || w.unprobe != nil {
		w.mu.Unlock()
		if !probe {
			w.stopProbing()
		}
		return
	}
	ctx, w.unprobe = context.WithCancel(ctx)
	check, started := *w.seen.Check, slices.MaxFunc([]time.Time{w.seen.Started, w.reloaded, w.prepared}, time.Time.Compare)
	w.mu.Unlock()

	w.probes.Go(func() { w.probe(ctx, check, started) })
}

func (w *worker) stopProbing() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unprobe != nil {
		w.unprobe()
		w.unprobe = nil
	}
}

// probe runs the health check when it is due, until ctx ends.
func (w *worker) probe(ctx context.Context, check swarm.Healthcheck, started time.Time) {
	argv, timeout := converge.Command(check)
	var last time.Time
	for {
		w.mu.Lock()
		next := w.seen.Health.NextProbe(check, started, last)
		w.mu.Unlock()
		if sleep.For(ctx, time.Until(next)) != nil {
			return
		}

		result := converge.Probe{At: time.Now()}
		code, output, err := w.agent.config.Runtime.Probe(ctx, w.id, argv, timeout)
		if errors.Is(err, runtime.ErrProbeNotStarted) && ctx.Err() == nil {
			w.agent.log.Warn("health check has no result", "task", w.id, "err", err)
			last = time.Now()
			continue
		}
		result.Exit, result.Output = code, string(output)
		if err != nil {
			// The output shows where a check hung. The error comes last, because status shows that line.
			result.Exit, result.Output = -1, strings.TrimSpace(strings.TrimSpace(result.Output)+"\n"+err.Error())
		}
		last = time.Now()
		result.Output = w.redactOutput(ctx, result.Output) // before it is cut to what a status may have

		w.mu.Lock()
		if ctx.Err() != nil || w.seen.Container != converge.Running {
			w.mu.Unlock()
			return
		}
		w.seen.Health = w.seen.AfterProbe(w.task.Startup, check, started, result, func() bool { return listensOnNetwork(w.endpoint.NetNS) })
		w.mu.Unlock()
		poke(w.wake)
	}
}
