package shim

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/attach"
)

// A container that waits for its program has a listening socket as its standard input. When a client
// attaches, the first process replaces itself with the program, which is then process 1, as it is under
// `docker compose run`. The daemon connects and sends what attach.Send describes, and then a Command. It gets
// the responses of a command's parent, except that the connection closes when the program has been executed.

// listenForClient returns the socket for the first process. It exists before the container does, so that the
// daemon need not wait for it.
func listenForClient(shimSocket string) (*os.File, error) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: shimSocket + attach.SocketSuffix, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen for the client: %w", err)
	}
	defer listener.Close()
	listener.SetUnlinkOnClose(false)
	return listener.File()
}

// awaitClient executes the program for the first client that attaches. If that fails, the container stays, so
// that the daemon can look for the reason in its files.
func awaitClient() {
	if unix.SetNonblock(0, false) != nil {
		return
	}
	fd, _, err := unix.Accept4(0, unix.SOCK_CLOEXEC)
	for errors.Is(err, unix.EINTR) {
		fd, _, err = unix.Accept4(0, unix.SOCK_CLOEXEC)
	}
	if err != nil {
		return
	}
	control := os.NewFile(uintptr(fd), "control")
	defer control.Close()
	command, stdio, err := readProgram(control)
	if err != nil {
		refuse(control, 0, err)
		return
	}
	refuseCommand(control, command.execute(control, stdio))
}

func readProgram(control *os.File) (Command, [3]int, error) {
	stdio, env, err := attach.Receive(control)
	if err != nil {
		return Command{}, stdio, err
	}
	for _, entry := range env { // over this process's own, which has the HOME that the OCI runtime chose
		name, value, _ := strings.Cut(entry, "=")
		_ = os.Setenv(name, value) // fails only for an empty name
	}
	command, err := readCommand(control)
	return command, stdio, err
}

// execute replaces this process with the command. It returns only if that fails.
func (c Command) execute(control *os.File, stdio [3]int) error {
	path, err := lookPath(c.Args[0])
	if err != nil {
		return err
	}
	var rights []byte
	if c.TTY {
		master, slave, err := openPseudoTerminal(c.Rows, c.Cols)
		if err == nil {
			_, _ = unix.Setsid() // fails if the OCI runtime has done it
			err = unix.IoctlSetInt(slave, unix.TIOCSCTTY, 0)
		}
		if err != nil {
			return fmt.Errorf("open terminal: %w", err)
		}
		stdio, rights = [3]int{slave, slave, slave}, unix.UnixRights(master)
	}
	for to, from := range stdio {
		if from < 0 {
			from, err = unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
		}
		if err = errors.Join(err, unix.Dup3(from, to, 0)); err != nil {
			return fmt.Errorf("set standard files: %w", err)
		}
	}
	if err := unix.Sendmsg(int(control.Fd()), []byte{Started}, rights, nil, 0); err != nil {
		return err
	}
	return syscall.Exec(path, c.Args, os.Environ())
}

// refuseCommand reports why a command could not be started, and returns the exit code for that.
func refuseCommand(control *os.File, err error) int {
	code := exitUnstarted(err)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENOMEM) { // the command is not at fault
		refuse(control, 0, err)
		return code
	}
	if named, ok := errors.AsType[*exec.Error](err); ok {
		err = named.Err // the client knows the command's name
	}
	refuse(control, code, err)
	return code
}
