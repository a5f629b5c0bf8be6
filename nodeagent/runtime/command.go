package runtime

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

const (
	hostState    = "/run/containerd" // of a containerd of the host, unless it is configured
	killPatience = 300 * time.Millisecond
	runnerGrace  = 2 * time.Second // for the OCI runtime to exit after a failed start
	maxComplaint = 4 << 10
)

// minStartTimeout is a variable for tests.
var minStartTimeout = shortTimeout

// command is a process that runs in a container, below a parent of its own
// there: see shim.Command.
type command struct {
	control  *net.UnixConn // to the parent, which ends all that is below it when this is closed
	parent   int           // its pid
	first    *firstProcess // instead of a parent, if the command is the container's program
	terminal *os.File      // nil without one
	exited   chan int      // gets the exit code
	gone     chan struct{} // closed when nothing is left of it
}

// startCommand starts a command by the OCI runtime alone: the container's shim may be
// of an older build. The start may take as long as the command's timeout, and at least minStartTimeout.
func (r *Runtime) startCommand(ctx context.Context, p *execution, files *stdio, timeout time.Duration) (*command, error) {
	if !r.static {
		return nil, environmentError("start command: the shim binary is not statically linked: build it with CGO_ENABLED=0")
	}
	control, theirs, err := controlSocket()
	if err != nil {
		return nil, environmentError("start command: %w", err)
	}
	defer theirs.Close()
	description, err := describe(*p.spec)
	if err != nil {
		control.Close()
		return nil, environmentError("start command: %w", err)
	}
	defer description.Close()

	inherited := []*os.File{r.program, theirs} // see shim.CommandFiles
	if p.what.DirectInput = files.unread != nil; p.what.DirectInput {
		_ = files.unread.Chown(int(p.spec.User.UID), -1) // only a command that opens /dev/stdin depends on it
		inherited = append(inherited, files.unread)
	}
	runner := exec.Command(r.runnerOf(p.life), "--root", r.runcRoot(), "exec", "--preserve-fds", strconv.Itoa(len(inherited)),
		"--process", "/proc/self/fd/"+strconv.Itoa(3+len(inherited)), p.life.container.ID())
	runner.Env = []string{"PATH=" + os.Getenv("PATH")}
	runner.ExtraFiles = append(inherited, description)
	if files.theirs[0] != nil {
		runner.Stdin = files.theirs[0]
	}
	if files.theirs[1] != nil {
		runner.Stdout = files.theirs[1]
	}
	runner.Stderr = files.theirs[2]
	if err := runner.Start(); err != nil {
		control.Close()
		return nil, environmentError("start command: %w", err)
	}
	theirs.Close()
	files.handOver()

	c := &command{control: control, exited: make(chan int, 1), gone: make(chan struct{})}
	go func() {
		defer close(c.gone)
		_ = runner.Wait() // the parent says how the command ended
	}()
	if err := c.hearStart(ctx, p.what, files.stderr, max(timeout, minStartTimeout)); err != nil {
		// The runtime exits by itself once the control socket is closed. Killing it orphans the parent,
		// and can leave the file and mount that crun briefly creates in /tmp.
		kill := time.AfterFunc(runnerGrace, func() { _ = runner.Process.Kill() })
		defer kill.Stop()
		c.end()
		return nil, err
	}
	if !p.what.Repeats {
		go c.hearExit()
	}
	return c, nil
}

// controlSocket makes the socket between a command's parent and this process.
func controlSocket() (ours *net.UnixConn, theirs *os.File, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	theirs = os.NewFile(uintptr(pair[1]), "control")
	file := os.NewFile(uintptr(pair[0]), "control")
	defer file.Close()
	if err := unix.SetsockoptInt(pair[0], unix.SOL_SOCKET, unix.SO_PASSCRED, 1); err != nil { // tells the parent's pid
		theirs.Close()
		return nil, nil, err
	}
	conn, err := net.FileConn(file)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return conn.(*net.UnixConn), theirs, nil
}

// describe writes the description of a command's parent into memory.
func describe(process specs.Process) (*os.File, error) {
	process.Args, process.Env, process.Terminal = shim.CommandArguments(), shim.CommandEnvironment(process.Env), false
	text, err := json.Marshal(process)
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate("process", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "process")
	if _, err := file.WriteAt(text, 0); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// runnerOf is the OCI runtime that made the container: only that one has a record
// of it.
func (r *Runtime) runnerOf(l *life) string {
	path, _ := shim.RunnerOf(r.bundle(l))
	return cmp.Or(path, r.runner)
}

// bundle is the container's OCI bundle directory.
func (r *Runtime) bundle(l *life) string { return filepath.Join(r.bundles(), l.container.ID()) }

// bundles is the directory in which containerd keeps the bundles of this runtime's containers.
func (r *Runtime) bundles() string {
	state := hostState
	if r.embedded != nil {
		state = filepath.Join(r.config.RunDir, "containerd")
	}
	return filepath.Join(state, "io.containerd.runtime.v2.task", r.config.Namespace)
}

// hearStart tells the parent what to run and waits until that runs.
func (c *command) hearStart(ctx context.Context, what shim.Command, stderr *os.File, timeout time.Duration) error {
	_ = c.control.SetDeadline(time.Now().Add(timeout))
	defer func() { _ = c.control.SetDeadline(time.Time{}) }()
	defer context.AfterFunc(ctx, func() { c.control.Close() })()
	sent := what.Write(c.control)

	word, rights := make([]byte, 1), make([]byte, unix.CmsgSpace(4)+unix.CmsgSpace(unix.SizeofUcred))
	n, size, _, _, err := c.control.ReadMsgUnix(word, rights)
	switch {
	case n == 1 && word[0] == shim.Started:
		return c.receive(rights[:size])
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case n == 1 && word[0] == shim.Refused:
		return judgeRunc("start command in", shim.ReadRefusal(io.LimitReader(c.control, maxComplaint)))
	case errors.Is(err, os.ErrDeadlineExceeded):
		return environmentError("start command: %w", err)
	}
	_ = stderr.SetReadDeadline(time.Now().Add(killPatience))
	complaint, _ := io.ReadAll(io.LimitReader(stderr, maxComplaint)) // the runtime's own, which has ended
	lines := strings.Split(strings.TrimSpace(string(complaint)), "\n")
	return judgeRunc("start command in", errors.Join(fmt.Errorf("OCI runtime exec failed: %s", lines[len(lines)-1]), sent))
}

// receive takes the parent's pid, and the terminal if there is one.
func (c *command) receive(rights []byte) error {
	messages, err := unix.ParseSocketControlMessage(rights)
	if err != nil {
		return environmentError("start command: %w", err)
	}
	for _, m := range messages {
		if sender, err := unix.ParseUnixCredentials(&m); err == nil {
			c.parent = int(sender.Pid)
		}
		if files, err := unix.ParseUnixRights(&m); err == nil && len(files) > 0 {
			unix.CloseOnExec(files[0])
			if err := unix.SetNonblock(files[0], true); err != nil {
				return environmentError("open terminal: %w", err)
			}
			c.terminal = os.NewFile(uintptr(files[0]), "terminal")
		}
	}
	return nil
}

// hearExit waits for the exit code.
func (c *command) hearExit() {
	word := make([]byte, 2)
	if _, err := io.ReadFull(c.control, word); err == nil && word[0] == shim.Exited {
		c.exited <- int(word[1])
		return
	}
	<-c.gone
	c.exited <- exitKilled // its parent was killed, or hung up on
}

// release ends a command and closes its files. A container's program is not killed, because the
// manager stops its task with the stop signal and grace period. It keeps its files until then.
func (c *command) release(files *stdio) {
	if c.first == nil {
		c.end()
		files.close()
		return
	}
	go func() {
		<-c.gone // at the latest when the runtime closes
		c.end()
		files.close()
	}()
}

// end ends what is left of the command, and returns when nothing is.
func (c *command) end() {
	c.control.Close()
	if c.terminal != nil {
		defer c.terminal.Close()
	}
	for deadline := time.Now().Add(shortTimeout); time.Now().Before(deadline); {
		select {
		case <-c.gone:
			return
		case <-time.After(killPatience):
			if c.parent > 0 {
				shim.KillChildren(c.parent) // those of other users, which it can't kill itself
			}
		}
	}
	if c.parent > 0 { // it was stopped, or hangs: its pid is its own until it is gone
		shim.KillChildren(c.parent)
		_ = unix.Kill(c.parent, unix.SIGKILL)
	}
}

func (c *command) resize(rows, cols uint16) {
	if c.terminal == nil || rows == 0 || cols == 0 {
		return
	}
	if raw, err := c.terminal.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // the terminal may be gone
			_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: cols})
		})
	}
}
