package shim

import (
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Entering a container costs many times as much as running a small command in it. The parent of a health check
// therefore stays for the next one. It sends the output through the control socket, so it needs no new files.

// Further messages from the parent of a Command with Repeats.
const (
	Output = 'o' // the next byte is a length, and that many bytes of output follow
	Idle   = 'i' // nothing is left of the command, and the parent waits for another one
)

// StaysFor is how long a parent waits for the next command.
const StaysFor = 20 * time.Second

// maxOutputPiece is the most that one byte can give as a length.
const maxOutputPiece = 255

// repeatCommands runs commands one after the other, until the daemon hangs up or sends no more.
func repeatCommands(command Command, control *os.File, signals, ended <-chan os.Signal) int {
	next, hungUp := make(chan Command, 1), make(chan struct{})
	go func() {
		defer close(hungUp)
		for {
			command, err := readCommand(control)
			if err != nil {
				return
			}
			next <- command
		}
	}()
	letGo()
	dir, dirErr := unix.Getwd()
	for {
		output, child, err := command.startWithOutput()
		if err != nil {
			return refuseCommand(control, err)
		}
		_, _ = control.Write([]byte{Started}) // if the daemon has gone, attend ends the command
		relayed := make(chan struct{})
		go func() {
			defer close(relayed)
			relayOutput(control, output)
		}()
		code := attend(child, control, signals, ended, hungUp)
		_ = output.SetReadDeadline(time.Now().Add(linger)) // another process of the container may have opened the pipe
		<-relayed
		output.Close()
		_, _ = control.Write([]byte{Idle})

		var more bool
		// The working directory may have been replaced meanwhile. If it is gone, the daemon starts another parent.
		if command, more = awaitCommand(next, signals, hungUp); !more || dirErr != nil || unix.Chdir(dir) != nil {
			return code
		}
	}
}

// startWithOutput starts the command in a session of its own, and returns the pipe that it writes to.
func (c Command) startWithOutput() (output *os.File, pid int, err error) {
	output, theirs, err := os.Pipe()
	if err != nil {
		return nil, 0, err
	}
	defer theirs.Close()
	pid, err = startChild(c.Args, [3]uintptr{0, theirs.Fd(), theirs.Fd()}, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL})
	if err != nil {
		output.Close()
		return nil, 0, err
	}
	return output, pid, nil
}

func relayOutput(control io.Writer, output io.Reader) {
	var piece [2 + maxOutputPiece]byte
	for {
		n, err := output.Read(piece[2:])
		if err != nil {
			return
		}
		piece[0], piece[1] = Output, byte(n)
		_, _ = control.Write(piece[:2+n]) // the command must not block if the daemon has gone
	}
}

// awaitCommand reports false if the parent should exit. It does so for a signal too, because an init process
// that stops its container may wait for all other processes.
func awaitCommand(next <-chan Command, signals <-chan os.Signal, hungUp <-chan struct{}) (Command, bool) {
	unused := time.After(StaysFor)
	for {
		select {
		case command := <-next:
			return command, true
		case s := <-signals:
			if s != syscall.SIGCHLD && s != syscall.SIGURG && s != syscall.SIGPIPE {
				return Command{}, false
			}
		case <-hungUp:
			return Command{}, false
		case <-unused:
			return Command{}, false
		}
	}
}
