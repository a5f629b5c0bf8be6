package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// Daemon is a running `gitswarm daemon`.
type Daemon struct {
	lab *Lab
	*server
}

func (l *Lab) data() string { return filepath.Join(l.Dir, "data") }

// folders are the flags that keep the lab's daemon apart from every other.
func (l *Lab) folders() []string {
	return []string{"--data-dir", l.data(), "--run-dir", l.RunDir}
}

// Socket is the control API of the lab's daemon.
func (l *Lab) Socket() string { return filepath.Join(l.RunDir, "gitswarm.sock") }

// StartDaemon starts a daemon, or starts it again, and returns once it
// answers.
func (l *Lab) StartDaemon(ctx context.Context, flags ...string) (*Daemon, error) {
	l.used = true
	args := append(append([]string{"daemon"}, l.folders()...), "--listen", "127.0.0.1:0") // labs stand side by side
	s, err := l.startServer("the daemon", exec.Command(l.Bin, append(args, flags...)...), l.out)
	if err != nil {
		return nil, err
	}
	l.daemon = &Daemon{lab: l, server: s}
	return l.daemon, s.waitReady(ctx, func() bool { return answers(l.Socket()) })
}

// answers reports whether something listens on a unix socket.
func answers(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// Daemon returns the lab's running daemon, or nil.
func (l *Lab) Daemon() *Daemon { return l.daemon }

// PID is the daemon's process.
func (d *Daemon) PID() int { return d.cmd.Process.Pid }

// Stop asks the daemon to end, and waits until it has.
func (d *Daemon) Stop() {
	d.stop(syscall.SIGTERM, 20*time.Second)
	d.lab.daemon = nil
}

// Kill ends the daemon with SIGKILL, and waits until it has gone.
func (d *Daemon) Kill() {
	d.stop(syscall.SIGKILL, 0)
	d.lab.daemon = nil
}

// Run runs a gitswarm command against the lab's daemon, and returns what it
// printed and its exit code.
func (l *Lab) Run(ctx context.Context, args ...string) (output string, exit int) {
	return l.RunWith(ctx, nil, args...)
}

// RunWith is Run with an input.
func (l *Lab) RunWith(ctx context.Context, input io.Reader, args ...string) (output string, exit int) {
	return outcome(ctx, func(ctx context.Context) *exec.Cmd {
		cmd := l.CLI(ctx, args...)
		cmd.Stdin = input
		return cmd
	})
}

// CLI returns a gitswarm command that uses the lab's daemon.
func (l *Lab) CLI(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, l.Bin, args...)
	cmd.Env = append(os.Environ(), "GITSWARM_HOST=unix://"+l.Socket(), "NO_COLOR=1")
	return cmd
}

// commandLimit is longer than any command takes that works: one that hangs
// fails its own test, not all of them.
const commandLimit = 6 * time.Minute

// outcome runs a command, and returns what it printed and its exit code; -1 and
// the reason if it has none.
func outcome(ctx context.Context, command func(context.Context) *exec.Cmd) (output string, exit int) {
	limit := commandLimit
	if deadline, chosen := ctx.Deadline(); chosen { // the caller knows that the command takes longer
		limit = max(limit, time.Until(deadline))
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := command(limited)
	var both bytes.Buffer
	cmd.Stdout, cmd.Stderr = &both, &both
	err := cmd.Run()
	var ended *exec.ExitError
	switch {
	case limited.Err() != nil && ctx.Err() == nil:
		return fmt.Sprintf("%shung: it was killed after %s", &both, limit), -1
	case errors.As(err, &ended):
		exit = ended.ExitCode()
	case err != nil:
		return err.Error(), -1
	}
	return both.String(), exit
}

// ownGroup keeps Ctrl-C in the terminal from reaching a child before Close
// does.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
