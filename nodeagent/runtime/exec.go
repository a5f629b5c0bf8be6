package runtime

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pieceSize  = 32 << 10
	lastOutput = 3 * time.Second // more than what a command left may go on
)

// ExecStream is the caller's side of an Exec. Recv returns io.EOF when the
// caller has nothing more to say. Send and Recv are each called by one
// goroutine at a time.
type ExecStream interface {
	Send(frame swarm.ExecFrame) error
	Recv() (swarm.ExecFrame, error)
}

// Exec runs a process in a running task and returns when it has ended; the
// last frame sent carries its exit code: 127 for a command that is not there, 126 for one
// that can't be executed. When ctx ends or the stream breaks
// the process is killed. What it started and left behind ends with it.
// The container's own program (ExecRequest.Program) runs on instead, until its task is stopped.
func (r *Runtime) Exec(ctx context.Context, request swarm.ExecRequest, stream ExecStream) error {
	if request.ForwardPort != 0 || request.Copy != nil {
		return r.execBuiltin(ctx, request, stream)
	}
	ctx, cancel := context.WithCancelCause(r.namespaced(ctx))
	defer cancel(nil)
	p, err := r.process(ctx, request)
	if err != nil {
		return err
	}

	sender := &frameSender{stream: stream, broken: cancel}
	if request.Program {
		defer sender.detach()
	}
	code, err := r.run(ctx, p, dialog{
		stdin: request.Stdin, whole: request.Whole || request.Program, readsAll: request.ReadsAll,
		stdout: &frameWriter{sender, func(b []byte) swarm.ExecFrame { return swarm.ExecFrame{Stdout: b} }},
		stderr: &frameWriter{sender, func(b []byte) swarm.ExecFrame { return swarm.ExecFrame{Stderr: b} }},
		hear: func(c *command, stdin io.WriteCloser) {
			if request.Compressed {
				stdin = decompressInto(stdin, cancel)
			}
			hear(stream, c, stdin)
		},
	})
	if failed, ok := errors.AsType[*shim.Refusal](err); ok && failed.Code > 0 {
		code, err = failed.Code, sender.send(swarm.ExecFrame{Stderr: failed.Text(p.what)})
	}
	if errors.Is(err, errUnreadInput) {
		return err
	}
	if err != nil {
		return fmt.Errorf(errtext.Exec+"%s: %w", request.Task, err)
	}
	if err := sender.send(swarm.ExecFrame{Exit: &code}); err != nil {
		return fmt.Errorf(errtext.Exec+"%s: %w", request.Task, err)
	}
	return nil
}

// hear hands on what the caller says until it says no more.
func hear(stream ExecStream, c *command, stdin io.WriteCloser) {
	if c.first == nil { // a program outlives its caller, and must not take interrupted input for complete
		defer stdin.Close()
	}
	for {
		frame, err := stream.Recv()
		if err != nil {
			return
		}
		c.resize(frame.Rows, frame.Cols)
		if len(frame.Stdin) > 0 {
			if _, err := stdin.Write(frame.Stdin); err != nil {
				return // the process has closed its input
			}
		}
		if frame.EOF {
			stdin.Close()
		}
	}
}

// frameSender sends frames one at a time.
type frameSender struct {
	mu     sync.Mutex
	stream ExecStream
	broken context.CancelCauseFunc
}

func (s *frameSender) send(frame swarm.ExecFrame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream == nil {
		return io.ErrClosedPipe
	}
	err := s.stream.Send(frame)
	if err != nil {
		s.broken(err)
	}
	return err
}

type frameWriter struct {
	sender *frameSender
	frame  func([]byte) swarm.ExecFrame
}

// Write sends b in pieces.
func (w *frameWriter) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, pieceSize) {
		if err := w.sender.send(w.frame(bytes.Clone(piece))); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// execution is a process to be run in a container.
type execution struct {
	life *life
	spec *specs.Process // but for what to run
	what shim.Command

	program bool // it is what the container waits for, and becomes its first process
	limits  *specs.LinuxResources
}

// process describes what request asks for, on the ground of what the
// container's first process is.
func (r *Runtime) process(ctx context.Context, request swarm.ExecRequest) (*execution, error) {
	if err := checkArguments(request.Task, request.Args); err != nil && (len(request.Args) > 0 || !request.Program) {
		return nil, err
	}
	l, err := r.alive(request.Task)
	if err != nil {
		return nil, err
	}
	if l.over() || r.startedAt(containerID(request.Task)).IsZero() {
		return nil, environmentError(errtext.Exec+"%s: task is not running: %w", request.Task, errdefs.ErrFailedPrecondition)
	}
	spec, err := l.container.Spec(ctx)
	if err != nil {
		return nil, environmentError(errtext.Exec+"%s: %w", request.Task, err)
	}

	p := *spec.Process
	if err := r.restoreProcess(request.Task, &p); err != nil {
		return nil, err
	}
	if request.Program {
		if len(p.Args) <= len(waiting()) || !slices.Equal(p.Args[:len(waiting())], waiting()) {
			return nil, contentError(errtext.Exec+"%s: task is not waiting to run a program", request.Task)
		}
		request.Args = p.Args[len(waiting()):]
	}
	if spec.Annotations[defaultHomeAnnotation] != "" {
		p.Env = slices.DeleteFunc(slices.Clone(p.Env), func(entry string) bool { return entry == defaultHome })
	}
	p.Env = overlayEnv(p.Env, request.Env)
	if request.TTY {
		p.Env = overlayEnv([]string{"TERM=xterm"}, p.Env)
	}
	if request.WorkingDir != "" {
		p.Cwd = path.Join("/", request.WorkingDir)
	}
	if request.User != "" {
		err = r.become(ctx, l, request.User, &p)
	}
	p.Env = l.withDefaultHome(&p)
	what := shim.Command{Args: request.Args, TTY: request.TTY, Rows: request.Rows, Cols: request.Cols}
	if p.OOMScoreAdj != nil {
		what.OOMScoreAdj = *p.OOMScoreAdj
	}
	return &execution{l, &p, what, request.Program, spec.Linux.Resources}, err
}

func checkArguments(task swarm.TaskID, args []string) error {
	if len(args) == 0 {
		return contentError(errtext.Exec+"%s: no command", task)
	}
	if strings.Contains(strings.Join(args, ""), "\x00") {
		return contentError(errtext.Exec+"%s: argument contains a NUL byte", task)
	}
	return nil
}

// become changes the process's user, and takes from a user that is not root
// what root alone has.
func (r *Runtime) become(ctx context.Context, l *life, name string, p *specs.Process) error {
	info, err := l.container.Info(ctx, client.WithoutRefreshedMetadata)
	if err != nil {
		return environmentError("find image: %w", err)
	}
	im, err := r.image(ctx, info.Image)
	if err != nil {
		return err
	}
	if p.User, err = im.accounts.user(name, strings.Fields(info.Labels[groupsLabel])...); err != nil {
		return err
	}
	caps := specs.LinuxCapabilities{Bounding: p.Capabilities.Bounding}
	if p.User.UID == 0 {
		caps.Effective, caps.Permitted = caps.Bounding, caps.Bounding
	}
	p.Capabilities = &caps
	return nil
}

// dialog is what a command's caller has to do with it.
type dialog struct {
	timeout  time.Duration                          // of a probe, which its start may take too
	whole    bool                                   // its output is awaited to the end
	stdin    bool                                   // it reads what hear writes
	readsAll bool                                   // with stdin: it fails if it exits with 0 before the end of its input
	stdout   io.Writer                              // and of a terminal all
	stderr   io.Writer                              // nil: stdout
	hear     func(c *command, stdin io.WriteCloser) // optional; it runs beside the command and is not waited for
}

// startExecution starts a command or a program.
func (r *Runtime) startExecution(ctx context.Context, p *execution, d dialog) (*command, *stdio, error) {
	p.what.Joined = d.stderr == nil
	files, err := openStdio(d, p.what.TTY)
	if err != nil {
		return nil, nil, environmentError("start command: %w", err)
	}
	release := r.deferPauses(p.life.container.ID())
	start := r.startCommand
	if p.program {
		start = r.startProgram
	}
	c, err := start(ctx, p, files, d.timeout)
	release()
	if refusal, ok := errors.AsType[*shim.Refusal](err); ok && refusal.Code > 0 {
		refusal.Reason = cmp.Or(p.diagnose(), refusal.Reason)
	}
	if err != nil {
		files.close()
		return nil, nil, err
	}
	return c, files, nil
}

// run runs a command to its end.
func (r *Runtime) run(ctx context.Context, p *execution, d dialog) (code int, err error) {
	c, files, err := r.startExecution(ctx, p, d)
	if err != nil {
		return 0, err
	}
	defer c.release(files)

	read := files.copy(c, d)
	if d.hear != nil {
		go d.hear(c, files.input(c))
	}
	select {
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case code = <-c.exited:
	}
	var enough <-chan time.Time
	if !d.whole {
		enough = time.After(lastOutput)
	}
	select { // the last output, which may come from what the command started
	case <-read:
	case <-ctx.Done():
	case <-enough:
	}
	if d.whole && ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	if code == 0 && files.unread != nil {
		return 0, files.checkDrained(ctx)
	}
	return code, nil
}
