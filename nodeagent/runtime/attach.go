package runtime

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/attach"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

// startProgram has the first process of a waiting container replace itself with the container's program.
// The container ends with the program, and its exit code is the program's.
func (r *Runtime) startProgram(ctx context.Context, p *execution, files *stdio, timeout time.Duration) (*command, error) {
	address := &net.UnixAddr{Name: r.socket(p.life.container.ID()) + attach.SocketSuffix, Net: "unix"}
	control, err := net.DialUnix("unix", nil, address)
	if err != nil {
		return nil, environmentError("attach to the container: %w", err)
	}
	for _, f := range files.theirs {
		_ = f.Chown(int(p.spec.User.UID), -1) // may be nil; only a program that opens /dev/stdout depends on it
	}
	first := &firstProcess{life: p.life, ctx: r.ctx}
	c := &command{control: control, first: first, exited: make(chan int, 1), gone: make(chan struct{})}
	if err = attach.Send(control, files.theirs, p.spec.Env); err != nil {
		err = environmentError("attach to the container: %w", err)
	}
	files.handOver()
	if err == nil {
		err = c.hearStart(ctx, p.what, files.stderr, max(timeout, minStartTimeout))
	}
	if err == nil {
		err = c.awaitExec(ctx)
	}
	if err != nil {
		control.Close()
		c.terminal.Close() // may be nil
		return nil, err
	}
	go func() {
		defer close(c.gone)
		select {
		case <-p.life.ended:
			c.exited <- first.exitCode(p.life.exit.Code) // set before ended was closed
		case <-r.ctx.Done():
			c.exited <- exitKilled
		}
	}()
	return c, nil
}

// awaitExec waits until execve(2) has closed the control socket, or has failed.
func (c *command) awaitExec(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { c.control.Close() })()
	word := make([]byte, 1)
	if n, _ := c.control.Read(word); n == 1 && word[0] == shim.Refused {
		return judgeRunc("start command in", shim.ReadRefusal(io.LimitReader(c.control, maxComplaint)))
	}
	return nil
}

// firstProcess is a program that runs as process 1 with a client attached.
type firstProcess struct {
	life        *life
	ctx         context.Context // the runtime's
	interrupted atomic.Int32    // the signal on whose behalf it was killed
}

func (p *firstProcess) kill() {
	if p.life.over() {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, shortTimeout)
	defer cancel()
	_ = p.life.task.Kill(ctx, syscall.SIGKILL) // it may have just ended; otherwise the manager removes it
}

func (p *firstProcess) exitCode(code int) int {
	if signal := int(p.interrupted.Load()); signal != 0 && code == exitKilled {
		return 128 + signal
	}
	return code
}

// interruptible is the terminal of a firstProcess. The kernel discards a signal for process 1 unless that has
// a handler, so Ctrl-C would not stop `sleep` or `tail -f`. Writing it has the signal's default effect instead.
type interruptible struct {
	terminal *os.File
	first    *firstProcess
}

func (t interruptible) Write(input []byte) (int, error) {
	signal := t.discardedSignal(input) // before the program can react to the input
	n, err := t.terminal.Write(input)
	if signal != 0 {
		t.first.interrupted.Store(int32(signal))
		t.first.kill()
	}
	return n, err
}

// discardedSignal returns the signal that input raises and that would end the program if it were not process 1.
func (t interruptible) discardedSignal(input []byte) (signal syscall.Signal) {
	raw, err := t.terminal.SyscallConn()
	if err != nil {
		return 0
	}
	pid := int(t.first.life.task.Pid())
	_ = raw.Control(func(fd uintptr) { // the terminal may be gone
		modes, err := unix.IoctlGetTermios(int(fd), unix.TCGETS)
		if err != nil || modes.Lflag&unix.ISIG == 0 {
			return
		}
		if foreground, err := unix.IoctlGetInt(int(fd), unix.TIOCGPGRP); err != nil || foreground != pid {
			return
		}
		typed := func(key int) bool { return modes.Cc[key] != 0 && bytes.IndexByte(input, modes.Cc[key]) >= 0 }
		switch {
		case typed(unix.VINTR) && hasDefaultAction(pid, syscall.SIGINT):
			signal = syscall.SIGINT
		case typed(unix.VQUIT) && hasDefaultAction(pid, syscall.SIGQUIT):
			signal = syscall.SIGQUIT
		}
	})
	return signal
}

// hasDefaultAction reports whether a process neither catches, ignores nor blocks a signal.
func hasDefaultAction(pid int, signal syscall.Signal) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		if name == "SigCgt" || name == "SigIgn" || name == "SigBlk" {
			if mask, err := strconv.ParseUint(strings.TrimSpace(value), 16, 64); err != nil || mask&(1<<(signal-1)) != 0 {
				return false
			}
		}
	}
	return err == nil
}
