package shim

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// Exit codes of a process that could not start its child, as in POSIX shells.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
	exitBySignal      = 128 // plus the signal
)

// runInit is the first process of a container: it starts argv, hands signals on
// to it, reaps whatever the container leaves behind, and ends as it ends.
func runInit(argv []string) int {
	if len(argv) == 0 {
		fmt.Fprintln(os.Stderr, InitName+": no command")
		return exitNotFound
	}
	signals, ended := listen()
	if argv[0] == WaitName {
		go awaitClient()
		return wait(signals, ended)
	}
	_, err := unix.IoctlGetTermios(0, unix.TCGETS)
	child, err := startChild(argv, [3]uintptr{0, 1, 2}, &syscall.SysProcAttr{Setpgid: true, Foreground: err == nil})
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: start %s: %v\n", InitName, argv[0], err)
		return exitUnstarted(err)
	}
	for {
		select {
		case s := <-signals:
			pass(s, child)
		case <-ended:
			if code, over, _ := reapAll(child); over {
				return code
			}
		}
	}
}

// exitUnstarted is the exit code for a child that could not be started.
func exitUnstarted(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return exitNotFound
	}
	return exitNotExecutable
}

// wait reaps whatever processes leave behind, until a signal asks it to end.
func wait(signals, ended <-chan os.Signal) int {
	for {
		select {
		case s := <-signals:
			switch s {
			case syscall.SIGCHLD, syscall.SIGURG, syscall.SIGWINCH, syscall.SIGCONT, syscall.SIGPIPE:
			default:
				return 0
			}
		case <-ended:
			reapAll(0)
		}
	}
}

// listen catches all signals. ended says that children have ended; it is apart,
// and one of it stands for many, so that none is lost in a flood of others.
func listen() (signals, ended chan os.Signal) {
	signals, ended = make(chan os.Signal, 64), make(chan os.Signal, 1)
	signal.Notify(signals)
	signal.Notify(ended, syscall.SIGCHLD)
	return signals, ended
}

// pass hands a signal on to the child, which may have ended just now.
func pass(s os.Signal, child int) {
	switch s {
	case syscall.SIGCHLD, syscall.SIGURG: // the second is the Go runtime's own
	case syscall.SIGTTIN, syscall.SIGTTOU: // the terminal is the child's
	default:
		_ = syscall.Kill(child, s.(syscall.Signal))
	}
}

// startChild starts argv, which it looks for as a shell does.
func startChild(argv []string, files [3]uintptr, attr *syscall.SysProcAttr) (pid int, err error) {
	path, err := lookPath(argv[0])
	if err != nil {
		return 0, err
	}
	return syscall.ForkExec(path, argv, &syscall.ProcAttr{Env: os.Environ(), Files: files[:], Sys: attr})
}

func lookPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) { // PATH may name the working directory
		err = nil
	}
	return path, err
}

// reapAll takes the exits of all processes that have ended. over says that child
// is one of them, left that there are more children.
func reapAll(child int) (code int, over, left bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid <= 0:
			return code, over, err == nil
		case pid == child && status.Signaled():
			code, over = exitBySignal+int(status.Signal()), true
		case pid == child && status.Exited():
			code, over = status.ExitStatus(), true
		}
	}
}
