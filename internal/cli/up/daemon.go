package up

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Daemon describes this host's daemon, which may be stopped.
type Daemon struct {
	Socket         string
	InCluster      func() bool
	InLocalCluster func() bool // only valid while the daemon is stopped
	ConfigError    error       // keeps the daemon from starting, unless it is in a cluster
	CheckBuilder   func(context.Context) error
}

// daemonTimeout is how long the daemon may take to start or to stop.
const daemonTimeout = 30 * time.Second

// The files of a daemon that `up` started without systemd, next to its socket.
const (
	pidFile = "up.pid"
	logFile = "daemon.log"
)

// startDaemon starts the systemd service or, if there is none, a background process.
func (h *host) startDaemon(ctx context.Context) error {
	if h.daemon.InCluster() && !h.daemon.InLocalCluster() { // it may have been stopped for a reason
		return errors.New("this host is in a cluster that up and down do not manage, and its daemon is stopped → systemctl start gitswarm")
	}
	if h.daemon.ConfigError != nil && !h.daemon.InCluster() {
		return h.daemon.ConfigError
	}
	var exited atomic.Bool
	logs := "journalctl -u gitswarm"
	if hasService(ctx) {
		if text, err := exec.CommandContext(ctx, "systemctl", "start", "gitswarm").CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl start gitswarm: %w: %s", err, bytes.TrimSpace(text))
		}
	} else {
		cmd, err := h.spawnDaemon()
		if err != nil {
			return fmt.Errorf("start the daemon: %w", err)
		}
		logs = "cat " + h.runFile(logFile)
		go func() { cmd.Wait(); exited.Store(true) }()
	}
	if poll(ctx, daemonTimeout, func() bool { return exited.Load() || h.daemonPID() != 0 }) != nil || exited.Load() {
		return errors.Join(ctx.Err(), fmt.Errorf("the daemon did not start → %s", logs))
	}
	return nil
}

func hasService(ctx context.Context) bool {
	_, err := os.Stat("/run/systemd/system") // see sd_booted(3)
	return err == nil && exec.CommandContext(ctx, "systemctl", "cat", "gitswarm").Run() == nil
}

func (h *host) spawnDaemon() (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(h.runFile(logFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(self, "daemon")
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = "/", log, log, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return cmd, os.WriteFile(h.runFile(pidFile), []byte(strconv.Itoa(cmd.Process.Pid)), 0o600)
}

// daemonPID returns the process that listens on the socket, or 0.
func (h *host) daemonPID() (pid int) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: h.socket})
	if err != nil {
		return 0
	}
	defer conn.Close()
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(peer.Pid)
			}
		})
	}
	return pid
}

// stopDaemon stops the daemon if spawnDaemon started it.
func (h *host) stopDaemon(ctx context.Context) error {
	pid := h.daemonPID()
	if recorded, _ := os.ReadFile(h.runFile(pidFile)); pid == 0 || string(recorded) != strconv.Itoa(pid) {
		return nil
	}
	err := unix.Kill(pid, unix.SIGTERM)
	if err == nil {
		err = poll(ctx, daemonTimeout, func() bool {
			_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // also fails for a zombie
			return err != nil
		})
	}
	if err != nil {
		return fmt.Errorf("stop the daemon (PID %d): %w", pid, err)
	}
	return errors.Join(os.Remove(h.runFile(pidFile)), os.RemoveAll(h.runFile(logFile)))
}
