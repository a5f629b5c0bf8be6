package nodeagent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/internal/firststart"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	leaveTimeout = 2 * time.Second  // for the load balancers to let go of a task
	atomTimeout  = 30 * time.Second // for what the end of the agent does not interrupt
	stepTimeout  = 5 * time.Minute  // for the same while the agent runs: all containers start at once on a cold disk
	retryAfter   = time.Second      // between two tries to stop, to remove, or to ask a manager
)

// act does one verb and notes what came of it. A verb of the task's way up
// that fails is the end of the task; one of its way down is tried again.
func (w *worker) act(ctx context.Context, verb converge.Verb) {
	verbCtx, halt := context.WithCancel(ctx)
	defer halt()
	w.mu.Lock()
	if converge.Step(w.want, w.seen) != verb {
		w.mu.Unlock()
		return
	}
	w.acting, w.halt = verb, halt
	w.mu.Unlock()

	err := w.do(verbCtx, verb)

	w.mu.Lock()
	w.acting, w.halt = "", nil
	halted := verbCtx.Err() != nil
	again := verb == converge.Stop || verb == converge.Remove || verb == converge.Reload
	if err != nil && !halted && !again {
		w.seen.Refused = &converge.Refusal{Message: err.Error(), Cause: runtime.CauseOf(err)}
	}
	w.mu.Unlock()

	if err != nil && !halted && again {
		w.agent.log.Error("task step failed; retrying", "task", w.id, "step", string(verb), "err", err)
		_ = sleep.For(ctx, retryAfter) // who called looks whether ctx has ended
	}
}

func (w *worker) do(ctx context.Context, verb converge.Verb) error {
	switch verb {
	case converge.Fetch:
		return w.fetch(ctx)
	case converge.Attach:
		return w.attach(ctx)
	case converge.Create:
		return w.create(ctx)
	case converge.Start:
		return w.start(ctx)
	case converge.Reload:
		return w.reload(ctx)
	case converge.Leave:
		return w.leave(ctx)
	case converge.Stop:
		return w.stop(ctx)
	case converge.Remove:
		return w.remove(ctx)
	}
	panic("nodeagent: unhandled verb " + string(verb))
}

// fetch gets the task's spec and, unless its container runs already, files and
// image.
func (w *worker) fetch(ctx context.Context) error {
	w.mu.Lock()
	task, running := w.task, w.seen.Container == converge.Running
	w.mu.Unlock()
	spec, err := w.readSpec(ctx, task.Spec)
	if err != nil {
		return err
	}
	spec = spec.OfRun().WithImplicitVolumes(w.task.Implicit)
	if running {
		w.fetched(&spec, nil, task)
		return nil
	}

	files, err := w.contents(ctx, spec.Files)
	if err != nil {
		return err
	}
	if err := w.pull(ctx, spec); err != nil {
		return err
	}
	w.fetched(&spec, files, task)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.secrets = w.secrets.With(redact.ValuesOf(&spec, files))
	w.seen.Reload = reloadNumber(task)
	return nil
}

// readSpec gets a spec, whole.
func (w *worker) readSpec(ctx context.Context, digest swarm.Digest) (spec swarm.TaskSpec, err error) {
	data, err := w.agent.blob(ctx, digest, true)
	if err != nil {
		return spec, fmt.Errorf("fetch spec: %w", err)
	}
	if err := codec.Decode(data, &spec); err != nil {
		return spec, fmt.Errorf("read spec %s: %w", digest, err)
	}
	if err := w.mergeSecretPart(ctx, &spec); err != nil {
		return spec, err
	}
	if spec.Templates { // they are in the secret part, or the manager did not have the spec when it assigned the task
		spec = spec.For(w.templateValues(&spec))
	}
	return spec, nil
}

// contents gets what is in files. Directories go to the runtime instead.
func (w *worker) contents(ctx context.Context, of []swarm.File) (_ map[swarm.Digest][]byte, err error) {
	files := make(map[swarm.Digest][]byte, len(of))
	for _, file := range of {
		if secretspec.IsRef(file) {
			continue
		}
		if file.Kind == swarm.FileDirectory {
			err = w.agent.pullDirectory(ctx, file.Content)
		} else {
			files[file.Content], err = w.agent.blob(ctx, file.Content, file.Kind != swarm.FileSecret)
		}
		if err != nil {
			return nil, fmt.Errorf("fetch %s %q: %w", file.Kind, file.Name, err)
		}
	}
	return files, nil
}

func (a *Agent) pullDirectory(ctx context.Context, root swarm.Digest) error {
	return a.runtime.PullDirectory(ctx, root, func(ctx context.Context, digest swarm.Digest) ([]byte, error) {
		return a.blob(ctx, digest, false)
	})
}

func (w *worker) pull(ctx context.Context, spec swarm.TaskSpec) error {
	access := func(ctx context.Context) swarm.RegistryAccess {
		return w.agent.registry(ctx, swarm.RegistryOf(spec.Image))
	}
	return w.agent.pullImage(ctx, access, spec.Image, spec.Manifest, w.pulled)
}

// pulled reports progress, at most twice a second.
func (w *worker) pulled(percent int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if percent == w.seen.Pulled || now.Sub(w.pulledAt) < 500*time.Millisecond {
		return
	}
	w.seen.Pulled, w.pulledAt = percent, now
	status := converge.Status(w.want, w.seen)
	w.seen.Last = status
	w.agent.outbox.report(w.id, status)
}

func (w *worker) fetched(spec *swarm.TaskSpec, files map[swarm.Digest][]byte, of swarm.AssignedTask) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spec, w.specAt, w.files = new(spec.WithImplicitVolumes(w.task.Implicit)), reloadNumber(of), files
	w.seen.Fetched, w.seen.Check = true, spec.Health
	if spec.Leased { // an adopted container whose spec was not on disk
		poke(w.agent.leaseWanted)
	}
}

// learn reads the task's spec if it is on disk: of a task that is adopted.
func (w *worker) learn(keep *keeper) {
	data, ok := keep.blob(w.task.Spec)
	var spec swarm.TaskSpec
	if !ok || codec.Decode(data, &spec) != nil {
		return
	}
	spec = spec.OfRun()
	w.spec, w.specAt, w.seen.Check = &spec, reloadNumber(w.task), spec.Health
	if _, has := secretspec.Ref(&spec); has {
		w.seen.Check = nil // it is known again once a manager has given the secret part
	}
}

// attach waits until the task has its place on the network.
func (w *worker) attach(ctx context.Context) error {
	w.awaitNamespaceOwner(ctx)
	passed := w.agent.passes.wait(ctx, w.agent.passes.ask())

	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.endpoint.Err != nil:
		return fmt.Errorf("attach to networks: %w", w.endpoint.Err)
	case w.endpoint.NetNS == "" && !w.spec.HostNet:
		if passed == nil {
			passed = errors.New("no network namespace was created")
		}
		return fmt.Errorf("attach to networks: %w", passed)
	case w.spec.PIDOf+w.spec.IPCOf != "" && w.beside == "":
		return fmt.Errorf("share PID or IPC namespace: no container of %s is running on this node yet", w.spec.Beside())
	}
	w.seen.Attached = true
	return nil
}

// place tells the worker what the network has made for it.
func (w *worker) place(state network.EndpointState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.endpoint.NetNS != state.NetNS && w.seen.Container == converge.Running { // its ports can be checked now
		poke(w.wake)
	}
	w.endpoint = state
}

func (w *worker) create(ctx context.Context) error {
	if err := w.awaitHostDirectories(ctx); err != nil {
		return err
	}
	release, err := w.agent.creates.take(ctx, "")
	if err != nil {
		return err
	}
	defer release()

	w.mu.Lock()
	again := w.seen.Again
	w.seen.Traces = true
	c := runtime.Container{
		ID: w.id, Spec: *w.spec, SpecDigest: w.task.Spec, Service: w.task.Service, Slot: w.task.Slot, Files: w.files,
		NetNS: w.endpoint.NetNS, ResolvConf: w.endpoint.ResolvConf, Hosts: w.endpoint.Hosts, Env: genericEnv(w.task.Generic), Beside: w.beside,
		GPUs: namesOf(swarm.GPU, w.task.Generic), VolumesOf: w.task.VolumesOf, Lineage: lineageOf(w.task),
		Revision: w.task.Revision, LogOwner: w.task.LogOwner,
	}
	_, c.Secret = secretspec.Ref(w.spec)
	c.NeedsFiles = w.requiredMounts()
	w.mu.Unlock()
	if slices.ContainsFunc(c.Spec.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume }) {
		c.Renamed = w.agent.renamedTasks(c.Service)
	}
	if c.Spec.NetworkOf != "" && c.Spec.Hostname == "" {
		c.Spec.Hostname = w.agent.hostnameOf(c.Beside) // as in Docker; the shared /etc/hosts has no other
	}
	if slices.ContainsFunc(c.Spec.Files, isTemplate) { // templateValues lists the host's routes and sockets
		if c.Spec.Files, c.Files, err = renderFiles(c.Spec.Files, c.Files, c.Spec.Env, w.templateValues(&c.Spec)); err != nil {
			return err
		}
	}

	if err := w.agent.checkVolumes(c.ID.VolumeStack(c.Service), c.Spec.Mounts); err != nil {
		return err
	}
	if slices.ContainsFunc(c.Spec.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume }) {
		defer poke(w.agent.stamps.changed) // Create may create them
	}

	ctx, cancel := whole(ctx)
	defer cancel()
	if again { // a container that ended with its machine is not started once more
		w.agent.saveAnonymousVolumes(ctx, c)
		if err := w.agent.config.Runtime.Remove(ctx, w.id); err != nil {
			return err
		}
	}
	if err := w.agent.config.Runtime.Create(ctx, c); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Container, w.files = converge.Created, nil
	return nil
}

func (w *worker) start(ctx context.Context) error {
	if err := w.awaitDependencies(ctx); err != nil {
		return err
	}
	if err := w.awaitVolumes(ctx); err != nil {
		return err
	}
	started, err := w.awaitExclusiveAccess(ctx)
	if err != nil {
		return err
	}
	defer started()
	if err := w.awaitLease(ctx); err != nil {
		return err
	}
	release, err := w.agent.starts.take(ctx, "")
	if err != nil {
		return err
	}
	defer release()

	w.releaseBackupSlot(ctx)
	first := w.openFirstStart(ctx, firststart.Begin)
	defer w.watchFirstStart(first)
	pid, err := w.agent.config.Runtime.Start(ctx, w.id)
	if err != nil {
		return err
	}
	w.noteFirstStart(first, pid, false)
	w.observeHostDirectories(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Awaits, w.openPorts = "", nil
	w.seen.Started, w.seen.Again = time.Now(), false
	if w.seen.Container == converge.Exited { // it was that quick
		w.seen.Started = w.seen.Ended
	} else {
		w.seen.Container = converge.Running
	}
	return nil
}

// whole gives a context for what must not be left half done.
func whole(ctx context.Context) (context.Context, context.CancelFunc) {
	step, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	stop := context.AfterFunc(ctx, func() {
		_ = sleep.For(step, atomTimeout) // returns early if the step is done
		cancel()
	})
	return step, func() {
		stop()
		cancel()
	}
}

// leave waits until no load balancer of this node names the task.
func (w *worker) leave(ctx context.Context) error {
	w.mu.Lock()
	service := w.task.Service
	w.mu.Unlock()
	if w.agent.passes.names(service, w.id) {
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		_ = w.agent.passes.wait(ctx, w.agent.passes.ask()) // a network in trouble keeps nobody running
	}
	w.drainRequests(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Left = true
	return nil
}

func (w *worker) stop(ctx context.Context) error {
	w.stopProbing()
	signal, grace := w.stopping()
	if err := w.agent.config.Runtime.Stop(ctx, w.id, signal, grace); err != nil {
		return fmt.Errorf("stop container: %w", err)
	}
	return w.awaitExit(ctx)
}

// stopping is how the container is asked to end, and for how long.
func (w *worker) stopping() (signal string, grace time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	spec := w.spec
	if spec == nil {
		spec = &swarm.TaskSpec{StopGrace: 10 * time.Second} // adopted, its spec is lost
	}
	return w.task.Stopping.Of(*spec)
}

// awaitExit waits for the word of the container's end, with its code, and
// looks for itself if that does not come.
func (w *worker) awaitExit(ctx context.Context) error {
	deadline := time.After(retryAfter)
	for {
		w.mu.Lock()
		over := w.seen.Container != converge.Running
		w.mu.Unlock()
		if over {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
		case <-deadline:
			return w.lookForExit(ctx)
		}
	}
}

func (w *worker) lookForExit(ctx context.Context) error {
	found, err := w.agent.config.Runtime.List(ctx)
	if err != nil {
		return fmt.Errorf("check container exit status: %w", err)
	}
	exit := runtime.Exit{ID: w.id, At: time.Now(), Lost: true} // nothing is left of it
	for _, f := range found {
		switch {
		case f.ID != w.id:
		case f.State == runtime.StateRunning:
			return errors.New("container is still running after it was stopped")
		case f.Exit != nil:
			exit = *f.Exit
		}
	}
	w.ended(exit)
	return nil
}

func (w *worker) remove(ctx context.Context) error {
	ctx, cancel := whole(ctx)
	defer cancel()
	if err := w.agent.config.Runtime.Remove(ctx, w.id); err != nil {
		return fmt.Errorf("remove container: %w", err)
	}
	w.mu.Lock()
	w.seen.Container, w.seen.Traces = converge.Absent, false
	w.mu.Unlock()
	w.agent.passes.ask() // its endpoint goes
	return nil
}
