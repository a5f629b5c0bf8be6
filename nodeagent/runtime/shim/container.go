package shim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	task "github.com/containerd/containerd/api/runtime/task/v2"
	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sys/unix"
)

// remainsFile is in the folder of a container that the OCI runtime has records
// of: what to call, and where its records are. See Script.
const remainsFile = "remains"

// startTimeout is how long a runtime may go on to start a container that is to
// be killed. A mount or a hook may hang for ever.
const startTimeout = 5 * time.Second

// container is the one that the shim is for.
type container struct {
	runner
	id       string
	socket   string // the shim's own; those for terminals are beside it
	work     Work
	tty      bool
	output   *output
	first    *process
	recorded chan struct{} // closed when first has ended and that is on the disk
	written  chan struct{} // closed when all output is in the log

	runs   atomic.Bool // it was started
	fenced atomic.Bool // it was killed because its lease expired
	wanted context.Context
	giveUp context.CancelFunc // ends wanted, and the runtime that starts the container

	mu       sync.Mutex // held while the runtime starts or deletes it, which may take long
	deleted  bool
	terminal *terminal // nil without one
}

// create prepares a container.
func (s *service) create(r *task.CreateTaskRequest) (_ *container, err error) {
	work, err := parseWork(r.Stdout)
	if err != nil {
		return nil, err
	}
	if process, err := ReadProcess(work.Process); err != nil {
		return nil, err
	} else if process != nil {
		if err := process.injectInto(r.Bundle); err != nil {
			return nil, err
		}
	}
	if err := work.Relay.open(); err != nil {
		return nil, err
	}
	if err := work.KV.open(); err != nil {
		return nil, err
	}
	complainInto(filepath.Join(r.Bundle, "log"))
	c := &container{
		runner: runner{s.children, work.Runner, work.Root, r.Bundle}, id: r.ID, socket: s.socket, work: work, tty: r.Terminal,
		first: newProcess(), recorded: make(chan struct{}), written: make(chan struct{}),
	}
	c.wanted, c.giveUp = context.WithCancel(context.Background())
	if c.output, err = openOutput(work); err != nil {
		return nil, err
	}
	if err := mountRoot(r); err != nil {
		c.output.abandon()
		return nil, err
	}
	go c.record()
	return c, nil
}

// start has the runtime make the container and start it, with its output in the
// log. One that did not start waits for a signal to end, and then for Delete.
func (c *container) start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs.Load() || c.first.over() {
		return notNow("container was already started")
	}
	if c.work.Lease != "" {
		expiry := readLease(c.work.Lease)
		if LeaseClock() >= expiry {
			return notNow("the container's lease has expired")
		}
		go c.enforceLease(expiry)
	}
	note := filepath.Join(c.bundle, remainsFile)
	if err := os.WriteFile(note, []byte(c.path+"\n"+c.root+"\n"), 0o600); err != nil {
		return fmt.Errorf("record OCI runtime: %w", err)
	}
	run := c.runInPipes
	if c.tty {
		run = c.runInTerminal
	}
	if err := run("run", "--detach", "--bundle", c.bundle); err != nil {
		if c.wanted.Err() != nil { // then it had no time to clean up
			KillGroup(c.work.Cgroup)
			err = errors.Join(err, c.do(context.Background(), [3]*os.File{}, "delete", "--force", c.id))
		}
		return err
	}
	c.runs.Store(true)
	go func() {
		c.output.write()
		close(c.written)
	}()
	return nil
}

func (c *container) runInPipes(command string, arguments ...string) error {
	stdio, err := c.output.pipes(c.work.Stdin)
	if err != nil {
		return err
	}
	defer c.output.handOver()
	if c.work.Waits {
		if stdio[0], err = listenForClient(c.socket); err != nil {
			return err
		}
		defer stdio[0].Close()
	}
	return c.make(c.wanted, c.first, stdio, command, append(arguments, c.id)...)
}

func (c *container) runInTerminal(command string, arguments ...string) error {
	console, err := openConsole(c.socket + ".tty")
	if err != nil {
		return err
	}
	defer console.close()
	if err := c.make(c.wanted, c.first, [3]*os.File{}, command, append(arguments, "--console-socket", console.path, c.id)...); err != nil {
		return err
	}
	if c.terminal, err = console.receive(); err != nil {
		return errors.Join(err, c.do(context.Background(), [3]*os.File{}, "delete", "--force", c.id))
	}
	c.output.streams = []stream{{from: c.terminal}}
	return nil
}

// signal signals the first process. A container that was not started has none,
// and ends by any signal.
func (c *container) signal(number syscall.Signal) error {
	if number == unix.SIGKILL {
		defer time.AfterFunc(startTimeout, c.giveUp).Stop()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first.pid.Load() == 0 && !c.first.over() {
		c.first.end(exitBySignal+int(number), time.Now())
		return nil
	}
	return c.children.signal(c.first, number)
}

// record waits for the end and records it, while the control group still tells
// why.
func (c *container) record() {
	defer close(c.recorded)
	<-c.first.ended
	if c.work.HostPID { // the kernel ends the others only with a namespace of their own
		KillGroup(c.work.Cgroup)
	}
	exit := Exit{Code: c.first.code, At: c.first.at, OOM: OOMKilled(c.work.Cgroup), Fenced: c.fenced.Load()}
	if err := WriteExit(c.work.Dir, exit); err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(os.Stderr, "shim: failed to record exit:", err)
	}
}

// delete takes away what the runtime and the kernel have of the container. The next
// daemon asks for it again if one was killed while it waited.
func (c *container) delete() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deleted {
		return nil
	}
	defer func() { c.deleted = err == nil }()
	<-c.recorded
	if !c.runs.Load() {
		c.output.abandon()
		return c.unmountRoot()
	}
	select {
	case <-c.written:
	case <-time.After(flushTimeout):
		fmt.Fprintln(os.Stderr, "shim: the log may be incomplete: timed out waiting for the container's output to close")
	}
	if err := c.do(context.Background(), [3]*os.File{}, "delete", c.id); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(c.bundle, remainsFile)); err != nil {
		return err
	}
	return c.unmountRoot()
}

func mountRoot(r *task.CreateTaskRequest) error {
	var layers []mount.Mount
	for _, m := range r.Rootfs {
		layers = append(layers, mount.Mount{Type: m.Type, Source: m.Source, Target: m.Target, Options: m.Options})
	}
	if err := mount.All(layers, filepath.Join(r.Bundle, "rootfs")); err != nil {
		return fmt.Errorf("mount root: %w", err)
	}
	return nil
}

// unmountRoot unmounts the root, at the latest when nobody uses it any more.
func (c *container) unmountRoot() error {
	root := filepath.Join(c.bundle, "rootfs")
	err := unix.Unmount(root, unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EBUSY) {
		err = unix.Unmount(root, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH)
	}
	if err != nil {
		return fmt.Errorf("unmount root: %w", err)
	}
	_ = unix.Rmdir(root) // if it exists, containerd searches the host's whole mount table before it removes it
	return nil
}
