// Package freezer freezes cgroups (v1 or v2) for a bounded time. A watchdog process thaws them if
// the caller dies or stalls. The package does not know which processes are in a cgroup.
package freezer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const pollInterval = 500 * time.Microsecond

// Hierarchy is a mounted cgroup hierarchy that has a freezer.
type Hierarchy struct {
	root           string
	control        string // file that takes freeze or thaw
	freeze, thaw   string
	status, frozen string // file that has the line frozen once all processes have stopped
}

// V1 returns the cgroup v1 freezer hierarchy that is mounted at root.
func V1(root string) Hierarchy {
	return Hierarchy{root, "freezer.state", "FROZEN", "THAWED", "freezer.state", "FROZEN"}
}

// V2 returns the cgroup v2 hierarchy that is mounted at root. Its freezer needs Linux 5.2.
func V2(root string) Hierarchy {
	return Hierarchy{root, "cgroup.freeze", "1", "0", "cgroup.events", "frozen 1"}
}

func (h Hierarchy) write(group, state string) error {
	file, err := os.OpenFile(filepath.Join(h.root, group, h.control), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(state)
	return errors.Join(err, file.Close())
}

func (h Hierarchy) isFrozen(group string) bool {
	text, _ := os.ReadFile(filepath.Join(h.root, group, h.status)) // a removed cgroup is not frozen
	return slices.Contains(strings.Split(string(text), "\n"), h.frozen)
}

// Thaw thaws a cgroup, if it exists.
func (h Hierarchy) Thaw(group string) error {
	if err := h.write(group, h.thaw); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENODEV) {
		return err
	}
	return nil
}

// Errors of a Pause.
var (
	ErrExpired     = errors.New("the time limit was reached")
	ErrInterrupted = errors.New("a container stopped during the pause")
)

// A Pause keeps cgroups frozen until End is called or its time limit is reached.
type Pause struct {
	hierarchy Hierarchy
	groups    []string
	began     time.Time
	ctx       context.Context // done at the limit
	cancel    context.CancelFunc
	dismiss   func() // ends the watchdog

	mu     sync.Mutex
	length time.Duration // zero until thawed
	err    error
}

// Freeze freezes the cgroups and returns when all their processes have stopped. They are thawed
// early when ctx is done.
func (h Hierarchy) Freeze(ctx context.Context, groups []string, limit time.Duration) (*Pause, error) {
	dismiss, err := h.startWatchdog(groups, limit)
	if err != nil {
		return nil, fmt.Errorf("start the watchdog that thaws containers: %w", err)
	}
	p := &Pause{hierarchy: h, groups: groups, began: time.Now(), dismiss: dismiss}
	p.ctx, p.cancel = context.WithTimeoutCause(ctx, limit, ErrExpired)
	if err := p.freeze(); err != nil {
		_, _ = p.End()
		return nil, err
	}
	context.AfterFunc(p.ctx, p.thaw) // the caller may be blocked in a system call
	return p, nil
}

func (p *Pause) freeze() error {
	for h := p.hierarchy; ; {
		done := true
		for _, group := range p.groups {
			if h.isFrozen(group) {
				continue
			}
			// The write is repeated because cgroup v1 can miss a process that is forking.
			if err := h.write(group, h.freeze); err != nil {
				return fmt.Errorf("freeze container: %w", err)
			}
			done = done && h.isFrozen(group)
		}
		if done {
			return nil
		}
		if sleep.For(p.ctx, pollInterval) != nil {
			return context.Cause(p.ctx)
		}
	}
}

// Context returns a context that is done when the cgroups are thawed.
func (p *Pause) Context() context.Context { return p.ctx }

func (p *Pause) thaw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.length > 0 {
		return
	}
	p.err = context.Cause(p.ctx)
	for _, group := range p.groups {
		if p.err == nil && !p.hierarchy.isFrozen(group) {
			p.err = ErrInterrupted
		}
		p.err = errors.Join(p.err, p.hierarchy.Thaw(group))
	}
	p.length = max(time.Since(p.began), 1)
}

// End thaws the cgroups and returns how long they were frozen. It returns an error unless they
// were all frozen the whole time.
func (p *Pause) End() (time.Duration, error) {
	p.thaw()
	p.cancel()
	p.dismiss()
	return p.length, p.err
}

// watchdogScript writes $2 to the files $3… after $1 seconds, and again when its input is closed.
// It is a shell script so that it starts at once and survives a kill of all gitswarm processes.
const watchdogScript = `trap '' HUP INT TERM
seconds=$1 state=$2; shift 2
thaw() { for file; do printf %s "$state" >"$file"; done; }
{ sleep "$seconds" && thaw "$@"; } &
echo ready
read -r _
thaw "$@"
kill -9 0`

func (h Hierarchy) startWatchdog(groups []string, limit time.Duration) (dismiss func(), err error) {
	if len(groups) == 0 {
		return func() {}, nil
	}
	seconds := int((limit + 2*time.Second - 1) / time.Second) // at least a second after Pause's own timer
	cmd := exec.Command("/bin/sh", "-c", watchdogScript, "thaw-watchdog", strconv.Itoa(seconds), h.thaw)
	for _, group := range groups {
		cmd.Args = append(cmd.Args, filepath.Join(h.root, group, h.control))
	}
	cmd.Env = []string{"PATH=/usr/bin:/bin:" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // "kill 0" must reach only the script
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	dismiss = sync.OnceFunc(func() {
		stdin.Close()
		_ = cmd.Wait() // it kills itself
	})
	if _, err := io.ReadFull(stdout, make([]byte, len("ready\n"))); err != nil {
		dismiss()
		return nil, err
	}
	return dismiss, nil
}
