package shim

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process is one that the shim waits for, or will.
type process struct {
	pid   atomic.Int32  // 0 until there is one
	ended chan struct{} // closed when code and at are set
	code  int           // 128 plus the signal that killed it
	at    time.Time
}

func newProcess() *process { return &process{ended: make(chan struct{})} }

// end notes how p ended. It is called once.
func (p *process) end(code int, at time.Time) {
	p.code, p.at = code, at
	close(p.ended)
}

func (p *process) over() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// children takes the exits of all processes that the shim starts, and of those
// that their parents leave to it. A container's process is of the second kind:
// the OCI runtime makes it and ends.
type children struct {
	null *os.File // for the standard files that a program does not need

	mu      sync.Mutex
	waited  map[int]*process
	pending int              // adoptions that are about to come
	early   map[int]*process // ended while adoptions were pending
}

func newChildren() (*children, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &children{null: null, waited: make(map[int]*process), early: make(map[int]*process)}, nil
}

// reap takes the exits that there are. It is called at each SIGCHLD.
func (c *children) reap() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil || pid <= 0 {
			return
		}

		p := c.waited[pid]
		delete(c.waited, pid)
		if p == nil {
			p = newProcess()
			if c.pending > 0 {
				c.early[pid] = p
			}
		}
		code := status.ExitStatus()
		if status.Signaled() {
			code = exitBySignal + int(status.Signal())
		}
		p.end(code, time.Now())
	}
}

// run runs the OCI runtime to its end, which comes soon once ctx ends. A standard file
// that is nil is empty.
func (c *children) run(ctx context.Context, path string, arguments []string, stdio [3]*os.File) (code int, err error) {
	attr := &syscall.ProcAttr{Env: os.Environ(), Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}}
	for _, file := range stdio {
		if file == nil {
			file = c.null
		}
		attr.Files = append(attr.Files, file.Fd())
	}

	c.mu.Lock() // so that its end is not taken before it is waited for
	pid, err := forkExecRunner(path, append([]string{path}, arguments...), attr)
	if err != nil {
		c.mu.Unlock()
		return 0, err
	}
	p := newProcess()
	p.pid.Store(int32(pid))
	c.waited[pid] = p
	c.mu.Unlock()

	select {
	case <-p.ended:
	case <-ctx.Done():
		_ = c.signal(p, unix.SIGKILL) // or it has just ended
		<-p.ended
	}
	return p.code, nil
}

// adoption is one that is about to come.
type adoption struct {
	*children
	since time.Time
}

// expect keeps the exits of unknown processes until end is called: one of them
// may be adopted.
func (c *children) expect() adoption {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending++
	return adoption{c, time.Now()}
}

// adopt makes p the process pid, which another one made. It may have ended since
// expect was called; one that had ended before only had the same number.
func (a adoption) adopt(p *process, pid int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.pid.Store(int32(pid))
	if early := a.early[pid]; early != nil && early.at.After(a.since) {
		p.end(early.code, early.at)
		return
	}
	a.waited[pid] = p
}

func (a adoption) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending--; a.pending == 0 {
		clear(a.early)
	}
}

// signal signals p, and never another process that got its number.
func (c *children) signal(p *process, number syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.over() || p.pid.Load() == 0 {
		return unix.ESRCH
	}
	return unix.Kill(int(p.pid.Load()), number)
}
