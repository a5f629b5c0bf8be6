package runtime

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
	"github.com/moby/sys/signal"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	undoTimeout  = 30 * time.Second
	waitAgain    = 200 * time.Millisecond
	exitKilled   = 128 + int(syscall.SIGKILL)
	shortTimeout = 10 * time.Second
)

// Exit is the end of a container.
type Exit struct {
	ID   swarm.TaskID
	Code int // 128 plus the signal that killed it
	At   time.Time
	OOM  bool // the kernel killed one of its processes for lack of memory
	Lost bool // it ended with the node or with its shim; Code is made up

	Fenced        bool   // it was killed because its lease expired
	NotExecutable string // why its command could not be executed, if that is why it ended
}

// State is where a container is.
type State string

// The states of a container.
const (
	StateBroken  State = "broken"  // its creation was interrupted: Create or Remove it
	StateCreated State = "created" // it waits for Start
	StateRunning State = "running"
	StateExited  State = "exited"
)

// Observed is a container as it is.
type Observed struct {
	ID         swarm.TaskID
	State      State
	Pid        int       // in StateCreated and StateRunning
	Started    time.Time // zero if it never was
	Exit       *Exit     // in StateExited
	SpecDigest swarm.Digest
	Service    swarm.ServiceID
	Slot       int
}

// over reports whether the container has ended.
func (l *life) over() bool {
	select {
	case <-l.ended:
		return true
	default:
		return false
	}
}

// silence makes the end of l no news.
func (r *Runtime) silence(l *life) {
	r.mu.Lock()
	l.silent = true
	r.mu.Unlock()
}

// awaitCleanup waits until nothing is left to do after the container's end.
func (l *life) awaitCleanup(ctx context.Context) error {
	select {
	case <-l.cleaned:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for cleanup of %s: %w", l.container.ID(), ctx.Err())
	}
}

// awaitCleanup waits for the cleanup of the containers that next follows.
func (r *Runtime) awaitCleanup(ctx context.Context, next *life) error {
	var former []*life
	r.mu.Lock()
	for _, t := range r.tasks {
		if t.life != nil && t.life != next && t.life.replica == next.replica && t.life.exit != nil {
			former = append(former, t.life)
		}
	}
	r.mu.Unlock()
	for _, l := range former {
		if err := l.awaitCleanup(ctx); err != nil {
			return err
		}
	}
	return nil
}

// begin seats l and, if it has not ended, waits for its end.
func (r *Runtime) begin(t *task, l *life) {
	l.ended, l.cleaned = make(chan struct{}), make(chan struct{})
	r.mu.Lock()
	t.life = l
	r.mu.Unlock()
	if err := r.startLogForwarding(t, l); err != nil {
		r.log.Warn("failed to start log forwarding", "task", t.id, "err", err)
	}
	if l.exit != nil {
		close(l.ended)
		close(l.cleaned)
		return
	}
	r.work.Go(func() {
		if exit, ok := r.await(t, l); ok {
			r.finish(t, l, exit)
		}
	})
}

// await waits for the container's end. ok is false when the daemon ends first. It
// asks by itself: the client's own way takes a further goroutine for as long.
func (r *Runtime) await(t *task, l *life) (_ Exit, ok bool) {
	for r.ctx.Err() == nil {
		end, err := r.client.TaskService().Wait(r.ctx, &tasks.WaitRequest{ContainerID: t.cid})
		if err == nil {
			return Exit{ID: t.id, Code: int(end.ExitStatus), At: end.ExitedAt.AsTime()}, true
		}
		if r.ctx.Err() != nil {
			break
		}

		// The shim is gone, or the daemon could not be asked just now.
		if _, err := l.task.Status(r.ctx); errdefs.IsNotFound(err) {
			return Exit{ID: t.id, Code: exitKilled, At: time.Now(), Lost: true}, true
		}
		_ = sleep.For(r.ctx, waitAgain)
	}
	return Exit{}, false
}

// finish records an end, tells it, and then cleans up, which may take seconds on a
// busy machine. The shim may have recorded the end already, and then knows more.
func (r *Runtime) finish(t *task, l *life, exit Exit) {
	r.collectShimCrash(r.socket(t.cid) + shim.CrashSuffix)
	if exit.Lost { // its shim is gone, and containerd is about to clean up
		shim.KillGroup(r.cgroup(t.cid))
	}
	if seen, ok := r.readExit(t.id, t.cid); ok {
		exit = seen
	} else {
		exit.OOM = !exit.Lost && shim.OOMKilled(r.cgroup(t.cid))
		r.recordExit(t, exit)
	}
	if mayBeExecFailure(exit, r.startedAt(t.cid)) {
		exit.NotExecutable = r.diagnoseEntrypoint(r.ctx, t, l)
	}
	r.keepFinalJournals(t.id)
	l.final, _ = readCounters(cgroupRoot, r.cgroup(t.cid), unified()) // the cgroup goes with the cleanup
	r.mu.Lock()
	l.exit = &exit
	silent := l.silent
	r.mu.Unlock()
	close(l.ended)
	if !silent {
		r.work.Go(func() { r.reportExitOnce(t, exit) }) // the cleanup waits for no listener
	}

	ctx, cancel := context.WithTimeout(r.ctx, undoTimeout)
	defer cancel()
	l.starting.Lock()
	_, err := l.task.Delete(ctx)
	l.starting.Unlock()
	if err != nil && !errdefs.IsNotFound(err) && r.ctx.Err() == nil {
		r.log.Warn("failed to stop shim", "task", t.id, "err", err)
	}
	if err := errors.Join(r.revertImageFiles(r.ctx, exit), r.revertCheckouts(r.ctx, exit)); err != nil && r.ctx.Err() == nil {
		r.log.Warn("failed to restore the running revision's files in a volume", "task", t.id, "err", err)
	}
	close(l.cleaned)
}

// Stop asks the container to end, by the named signal or, if that is empty, by
// the one that its spec or image names; when grace is over it kills all that
// is in it. Stop returns when the container has ended. One that has not
// started is killed at once.
func (r *Runtime) Stop(ctx context.Context, id swarm.TaskID, name string, grace time.Duration) error {
	ctx = r.namespaced(ctx)
	l, err := r.alive(id)
	if err != nil {
		return err
	}
	if l.over() {
		return nil
	}

	if !r.startedAt(containerID(id)).IsZero() && grace > 0 {
		r.deferPauses(containerID(id))() // the grace period must not run while the container is frozen
		l.probing.stop()
		awaitCallers(ctx, int(l.task.Pid()))
		if err := l.signal(ctx, name); err != nil && l.pid(ctx) != 0 { // else it ends already, and its shim answers no more
			return fmt.Errorf("stop %s: %w", id, err)
		}
		over, cancel := context.WithTimeout(ctx, grace)
		defer cancel()
		select {
		case <-l.ended:
			return nil
		case <-over.Done():
		}
	}

	if err := l.kill(ctx); err != nil {
		return fmt.Errorf("stop %s: %w", id, err)
	}
	return nil
}

// signal sends the container's first process the named signal.
func (l *life) signal(ctx context.Context, name string) error {
	if name == "" {
		labels, err := l.container.Labels(ctx)
		if err != nil {
			return err
		}
		name = labels[signalLabel]
	}
	number := syscall.SIGTERM
	if name != "" {
		parsed, err := signal.ParseSignal(name)
		if err != nil {
			return contentError("parse signal: %w", err)
		}
		number = parsed
	}
	return l.task.Kill(ctx, number)
}
