package nodeagent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxHookOutput is the number of trailing bytes of a hook's output to include in an error.
const maxHookOutput = 1 << 10

// hook runs a lifecycle hook in the task's container.
func (w *worker) hook(ctx context.Context, hook swarm.Hook) error {
	var env []string
	for _, name := range slices.Sorted(maps.Keys(hook.Env)) {
		env = append(env, name+"="+hook.Env[name])
	}
	var stream hookStream
	request := swarm.ExecRequest{Task: w.id, Args: hook.Command, Env: env, User: hook.User, WorkingDir: hook.WorkingDir}
	if err := w.agent.execRedacted(ctx, request, &stream); err != nil {
		return fmt.Errorf("run %s: %w", hook.Command[0], err)
	}
	if stream.exit != 0 {
		return fmt.Errorf("%s exited %d: %s", hook.Command[0], stream.exit, strings.TrimSpace(stream.output.String()))
	}
	return nil
}

// hookStream captures the tail of a hook's output and its exit code.
type hookStream struct {
	output bytes.Buffer
	exit   int
}

func (h *hookStream) Send(frame swarm.ExecFrame) error {
	h.output.Write(frame.Stdout)
	h.output.Write(frame.Stderr)
	h.output.Next(max(0, h.output.Len()-maxHookOutput))
	if frame.Exit != nil {
		h.exit = *frame.Exit
	}
	return nil
}

func (h *hookStream) Recv() (swarm.ExecFrame, error) { return swarm.ExecFrame{}, io.EOF }

// postStart runs the post_start hooks in a container that has just started. Stopping the task
// cancels them. If a hook fails, the task fails.
func (w *worker) postStart(ctx context.Context) {
	ctx, halt := context.WithCancel(ctx)
	defer halt()
	w.mu.Lock()
	if w.seen.Container != converge.Running || len(w.spec.PostStart) == 0 {
		w.mu.Unlock()
		return
	}
	spec := *w.spec
	w.acting, w.halt = converge.Rest, halt
	w.mu.Unlock()

	var err error
	for _, hook := range spec.PostStart {
		if err = w.hook(ctx, hook); err != nil {
			break
		}
	}
	if err != nil && ctx.Err() == nil && w.lookForExit(ctx) == nil {
		err = nil // the container exited and took the hook with it
	}
	w.mu.Lock()
	w.acting, w.halt = "", nil
	failed := err != nil && ctx.Err() == nil
	if failed {
		w.seen.Refused = &converge.Refusal{Message: "post_start: " + err.Error(), Cause: swarm.CauseContent}
	}
	w.mu.Unlock()
	if !failed {
		return
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), spec.StopGrace+atomTimeout)
	defer cancel()
	if err := errors.Join(w.agent.config.Runtime.Stop(stop, w.id, spec.StopSignal, spec.StopGrace), w.awaitExit(stop)); err != nil {
		w.agent.log.Error("failed to stop container after its post_start hook failed", "task", w.id, "err", err)
	}
}

// preStop runs the pre_stop hooks, at most once, before the container is stopped. A hook that fails
// or times out does not prevent the stop.
func (w *worker) preStop(ctx context.Context) {
	w.mu.Lock()
	spec, alreadyRan := w.spec, w.hooked
	w.hooked = true
	stopping := w.task.Stopping
	w.mu.Unlock()
	if spec == nil || alreadyRan {
		return
	}
	_, grace := stopping.Of(*spec)
	for _, hook := range spec.PreStop {
		hookCtx, cancel := context.WithTimeout(ctx, grace)
		if err := w.hook(hookCtx, hook); err != nil && ctx.Err() == nil {
			w.agent.log.Warn("pre_stop failed", "task", w.id, "err", w.redactOutput(ctx, err.Error()))
		}
		cancel()
	}
}

var _ runtime.ExecStream = (*hookStream)(nil)
