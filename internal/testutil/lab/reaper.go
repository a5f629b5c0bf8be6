package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// reapedEnv marks the descendants of a process in ReapOrphans.
	reapedEnv = "GITSWARM_LAB_REAPED"
	// hostPIDNamespace is PROC_PID_INIT_INO, which is the same on every Linux host.
	hostPIDNamespace = "pid:[4026531836]"
)

// ReapOrphans gives this program an init process if it runs in a container. There, PID 1 may be
// a program like sleep, which reaps no orphans, and a task cannot stop while one of its health
// checks is a zombie.
//
// Call it first in main: it runs the program again as a child, and returns only in the child.
func ReapOrphans() {
	if namespace, _ := os.Readlink("/proc/self/ns/pid"); namespace == hostPIDNamespace || os.Getenv(reapedEnv) != "" {
		return
	}
	status, err := superviseSelf()
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "reap orphans:", err)
		os.Exit(1)
	case status.Signaled():
		os.Exit(128 + int(status.Signal()))
	}
	os.Exit(status.ExitStatus())
}

// superviseSelf needs a process of its own, because it would take the exit statuses that package
// exec waits for.
func superviseSelf() (status unix.WaitStatus, err error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	runtime.LockOSThread() // the parent-death signal is tied to the thread
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), reapedEnv+"=1")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, ownGroup()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() {
		for received := range signals {
			_ = cmd.Process.Signal(received) // it may have exited
		}
	}()
	for {
		pid, err := unix.Wait4(-1, &status, 0, nil)
		if pid == cmd.Process.Pid || err != nil && !errors.Is(err, unix.EINTR) {
			return status, err
		}
	}
}
