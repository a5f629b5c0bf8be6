package lab

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// A server is a child process that should run until it is stopped.
type server struct {
	name     string
	cmd      *exec.Cmd
	stopping atomic.Bool
	exited   chan struct{}
	reason   error // why it exited; valid once exited is closed
}

// startServer starts cmd with its output going to out, which may be nil. If it exits without being
// stopped, the contexts from Watch are canceled.
func (l *Lab) startServer(name string, cmd *exec.Cmd, out io.Writer) (*server, error) {
	log := &logTail{out: out}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, ownGroup()
	cmd.WaitDelay = 5 * time.Second // a child of the server may keep the pipe open
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	s := &server{name: name, cmd: cmd, exited: make(chan struct{})}
	go func() {
		defer close(s.exited)
		_ = cmd.Wait() // ProcessState has the result
		s.reason = exitError(name, cmd, string(log.tail))
		if !s.stopping.Load() {
			l.fail(s.reason)
		}
	}()
	return s, nil
}

// Watch returns a context that is also canceled when the lab's daemon or registry exits without
// being stopped. Its cause is then the reason.
func (l *Lab) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.failed, func() { cancel(context.Cause(l.failed)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// waitReady waits until the server responds, and fails as soon as it exits.
func (s *server) waitReady(ctx context.Context, responds func() bool) error {
	var reason error
	err := Poll(ctx, time.Minute, s.name+" responds", func() bool {
		select {
		case <-s.exited:
			reason = s.reason
			return true
		default:
			return responds()
		}
	})
	if err != nil {
		return err
	}
	return reason
}

// stop sends the signal, then SIGKILL after the timeout, and waits for the exit.
func (s *server) stop(signal syscall.Signal, timeout time.Duration) {
	s.stopping.Store(true)
	_ = s.cmd.Process.Signal(signal) // it may have exited
	kill := time.AfterFunc(timeout, func() { _ = s.cmd.Process.Kill() })
	defer kill.Stop()
	<-s.exited
}

// The amount of a log that an error shows.
const (
	tailBytes = 4000
	tailLines = 10
)

// exitError describes the unexpected exit of cmd, which has been waited for.
func exitError(name string, cmd *exec.Cmd, log string) error {
	if log = strings.TrimSpace(log); log == "" {
		return fmt.Errorf("%s exited (%s)", name, cmd.ProcessState)
	}
	lines := strings.Split(log, "\n")
	lines = lines[max(0, len(lines)-tailLines):]
	return fmt.Errorf("%s exited (%s); its log ends with:\n  %s", name, cmd.ProcessState, strings.Join(lines, "\n  "))
}

// logTail passes a log on to out, and keeps its end.
type logTail struct {
	out  io.Writer
	tail []byte
}

func (t *logTail) Write(p []byte) (int, error) {
	t.tail = append(t.tail, p...)
	t.tail = t.tail[max(0, len(t.tail)-tailBytes):]
	if t.out != nil {
		_, _ = t.out.Write(p) // an error would close the pipe and kill the server
	}
	return len(p), nil
}
