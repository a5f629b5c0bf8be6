package builds

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// initArgument makes the daemon's executable prepare a sandbox from inside and become the builder.
const initArgument = "build-sandbox"

const (
	ioPriorityProcess = 1       // IOPRIO_WHO_PROCESS of linux/ioprio.h
	ioPriorityIdle    = 3 << 13 // IOPRIO_CLASS_IDLE
	maxStderr         = 2 << 10
)

// process is the first process in a build's namespaces. When it ends, the kernel kills all others
// and removes their mounts and network interfaces.
type process struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout *os.File
	stderr head
	exited chan struct{}
}

// startProcess starts a process that waits for release before it does anything.
func startProcess(builder, device, mountPoint string, env []string) (*process, error) {
	cmd := exec.Command("/proc/self/exe", initArgument, builder, device, mountPoint)
	cmd.Env = append(env, "PATH="+os.Getenv("PATH"), "TMPDIR="+filepath.Join(mountPoint, tempDir))
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC,
		Setsid:     true,
	}
	stdout, childOut, err := os.Pipe() // Wait would close a StdoutPipe before the last message is read
	if err != nil {
		return nil, err
	}
	defer childOut.Close()
	p := &process{cmd: cmd, stdout: stdout, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = childOut, &p.stderr
	if p.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, errors.Join(err, stdout.Close())
	}
	started := make(chan error)
	go func() { // ends with the process
		runtime.LockOSThread() // the parent-death signal is tied to this thread
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		started <- cmd.Start()
		cmd.Wait()
	}()
	if err := <-started; err != nil {
		return nil, errors.Join(err, stdout.Close())
	}
	return p, nil
}

func (p *process) release() error {
	_, err := p.stdin.Write([]byte{'\n'})
	return err
}

func (p *process) exitsWithin(timeout time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(timeout):
		return false
	}
}

// head keeps the beginning of what is written to it.
type head struct{ text strings.Builder }

// Write implements io.Writer.
func (h *head) Write(p []byte) (int, error) {
	h.text.Write(p[:min(len(p), maxStderr-h.text.Len())])
	return len(p), nil
}

// Main must be called at the start of every program that uses a Runner. It does not return in the
// first process of a sandbox.
func Main() {
	if len(os.Args) != 5 || os.Args[1] != initArgument || os.Getpid() != 1 {
		return
	}
	fmt.Fprintln(os.Stderr, "prepare the build sandbox:", execBuilder(os.Args[2], os.Args[3], os.Args[4]))
	os.Exit(1)
}

func execBuilder(builder, device, mountPoint string) error {
	runtime.LockOSThread() // the signal and the priorities belong to the thread that calls exec
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set the parent-death signal: %w", err)
	}
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("wait for the daemon: %w", err)
	}
	for _, m := range []struct {
		source, target, kind string
		flags                uintptr
	}{
		{"", "/", "", unix.MS_REC | unix.MS_SLAVE}, // what the host unmounts does not stay busy here
		{"proc", "/proc", "proc", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC},
		{device, mountPoint, "ext4", unix.MS_NOATIME},
	} {
		if err := unix.Mount(m.source, m.target, m.kind, m.flags, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		}
	}
	err := unix.Mount(filepath.Join(mountPoint, resolvFile), "/etc/resolv.conf", "", unix.MS_BIND, "")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mount /etc/resolv.conf: %w", err)
	}
	if err := lowerPriority(); err != nil {
		return fmt.Errorf("lower the priority: %w", err)
	}
	unix.Umask(0o022)
	return syscall.Exec(builder, []string{builder}, os.Environ())
}

func lowerPriority() error {
	if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioPriorityProcess, 0, ioPriorityIdle); errno != 0 {
		return errno
	}
	return errors.Join(
		writeValue("/proc/self/oom_score_adj", 1000),
		unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}), // a core dump would put secrets on the host's disk
		unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE, Nice: 19}, 0),
	)
}
