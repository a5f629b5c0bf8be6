package shim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A command that is executed in a container gets a parent there, which adopts and
// ends all that the command leaves. Else that would come to the container's first
// process, which may take the end of a child that it does not know for a crash
// (PostgreSQL does), and it would outlive the command.

// The files that the parent inherits beside the standard ones. Its own program is
// one of them: no file in the container leads to it.
const (
	programFile  = 3
	controlFile  = 4
	CommandFiles = 2 // how many there are

	inputFile = 5 // one more, with Command.DirectInput
)

// commandName is the argument by which the binary is the parent of a command.
const commandName = "gitswarm-exec"

// CommandArguments start the binary as the parent of a command. The command itself
// comes through the control socket, so that who looks for a process by its
// command line (pgrep -f) finds the command alone.
func CommandArguments() []string {
	return []string{"/proc/self/fd/" + strconv.Itoa(programFile), commandName}
}

// What the parent says through the control socket.
const (
	Started = 's' // the command runs; its terminal comes along if it has one
	Refused = 'r' // it could not be started; the exit code for that follows, then the reason, to the end
	Exited  = 'x' // it has ended; its exit code is the next byte
)

// linger is how long what the command left may go on, such as the last program
// of a pipeline that the shell does not wait for.
const linger = time.Second

// Command is what to run.
type Command struct {
	Args       []string
	TTY        bool
	Joined     bool   // its stderr is its stdout: by ways of their own, lines would change their order
	Rows, Cols uint16 // of the terminal

	OOMScoreAdj int // the container's; the OCI runtime leaves a command the daemon's

	// DirectInput makes inputFile the command's stdin, without a TTY. runc copies the usual stdin
	// through a pipe of its own, so that input which nobody read would seem to be consumed.
	DirectInput bool

	// Repeats makes the parent stay for further commands, which have no input; see repeatCommands.
	Repeats bool
}

// These take the place of the TTY flag, so that other builds can still read the command.
const directInput, repeats = "direct", "repeats"

// Write writes the command for the parent to read.
func (c Command) Write(w io.Writer) error {
	var text bytes.Buffer
	_ = binary.Write(&text, binary.BigEndian, []uint16{c.Rows, c.Cols}) // never fails
	input := strconv.FormatBool(c.TTY)
	if c.DirectInput {
		input = directInput
	} else if c.Repeats {
		input = repeats
	}
	for _, arg := range append([]string{input, strconv.FormatBool(c.Joined), strconv.Itoa(c.OOMScoreAdj)}, c.Args...) {
		text.WriteString(arg)
		text.WriteByte(0)
	}
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(text.Len())), text.Bytes()...))
	return err
}

func readCommand(r io.Reader) (c Command, err error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return c, err
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return c, err
	}
	words := bytes.Split(text[min(4, size):], []byte{0})
	words = words[:len(words)-1]
	if len(words) < 4 {
		return c, errors.New("no command")
	}
	c.Rows, c.Cols = binary.BigEndian.Uint16(text), binary.BigEndian.Uint16(text[2:])
	c.TTY, c.Joined = string(words[0]) == "true", string(words[1]) == "true"
	c.DirectInput, c.Repeats = string(words[0]) == directInput, string(words[0]) == repeats
	if c.OOMScoreAdj, err = strconv.Atoi(string(words[2])); err != nil {
		return c, err
	}
	for _, word := range words[3:] {
		c.Args = append(c.Args, string(word))
	}
	return c, nil
}

// runCommand is the parent of one command. It ends when nothing is left of it, and ends
// all of it when the other side closes the control socket.
func runCommand() int {
	restoreEnvironment()
	unix.CloseOnExec(programFile)
	unix.CloseOnExec(controlFile)
	control := os.NewFile(controlFile, "control")
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		refuse(control, 0, fmt.Errorf("set child subreaper: %w", err))
		return exitNotExecutable
	}
	command, err := readCommand(control)
	if err != nil {
		return exitNotExecutable // the daemon has gone
	}
	// It may not be lowered, and was not: what a container has is above the daemon's.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte(strconv.Itoa(command.OOMScoreAdj)), 0)
	signals, ended := listen()
	if command.Repeats {
		return repeatCommands(command, control, signals, ended)
	}
	child, err := command.start()
	if err != nil {
		return refuseCommand(control, err)
	}

	hungUp := make(chan struct{})
	go func() {
		defer close(hungUp)
		_, _ = io.Copy(io.Discard, control)
	}()
	return attend(child, control, signals, ended, hungUp)
}

// attend waits until the child and all that it started have ended.
func attend(child int, control io.Writer, signals, ended <-chan os.Signal, hungUp <-chan struct{}) (code int) {
	var late <-chan time.Time
	killing := false
	for {
		select {
		case s := <-signals:
			if late == nil {
				pass(s, child)
			}
		case <-ended:
			status, over, left := reapAll(child)
			if over {
				code, late = status, time.After(linger)
				_, _ = control.Write([]byte{Exited, byte(code)}) // the daemon may have gone
			}
			if !left {
				return code
			}
		case <-hungUp:
			killing, hungUp = true, nil
		case <-late:
			killing = true
		}
		if killing {
			KillChildren(os.Getpid()) // their own children come to this process, and end next
		}
	}
}

// start starts the command in a session of its own and says so.
func (c Command) start() (pid int, err error) {
	attr := &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL} // where somebody kills this process
	files, rights := [3]uintptr{0, 1, 2}, []byte(nil)
	if c.DirectInput {
		unix.CloseOnExec(inputFile)
		files[0] = inputFile
	}
	if c.Joined {
		files[2] = 1
	}
	if c.TTY {
		master, slave, err := openPseudoTerminal(c.Rows, c.Cols)
		if err != nil {
			return 0, fmt.Errorf("open terminal: %w", err)
		}
		defer unix.Close(master)
		defer unix.Close(slave)
		attr.Setctty = true // of its standard input
		files, rights = [3]uintptr{uintptr(slave), uintptr(slave), uintptr(slave)}, unix.UnixRights(master)
	}
	if pid, err = startChild(c.Args, files, attr); err != nil {
		return 0, err
	}
	letGo()
	if c.DirectInput {
		unix.Close(inputFile)
	}
	// If this fails the daemon has gone. The command runs all the same, and is ended
	// as one whose daemon goes later: not left to the container's first process.
	_ = unix.Sendmsg(controlFile, []byte{Started}, rights, nil, 0)
	return pid, nil
}

// letGo gives up the standard files: whoever is at their other ends is to notice
// when the command closes them.
func letGo() {
	null, err := unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
	for fd := range 3 {
		if err == nil {
			_ = unix.Dup3(null, fd, 0)
		} else {
			unix.Close(fd)
		}
	}
}

// openPseudoTerminal opens one of the container's own terminals.
func openPseudoTerminal(rows, cols uint16) (master, slave int, err error) {
	master, err = unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, 0, err
	}
	err = unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0)
	if err == nil && rows > 0 && cols > 0 {
		err = unix.IoctlSetWinsize(master, unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: cols})
	}
	if err == nil {
		flags := unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
		fd, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(master), unix.TIOCGPTPEER, uintptr(flags))
		if slave = int(fd); errno != 0 {
			err = errno
		}
	}
	if err != nil {
		unix.Close(master)
	}
	return master, slave, err
}
