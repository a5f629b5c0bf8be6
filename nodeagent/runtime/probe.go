package runtime

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	probeOutput = 4 << 10 // bytes of a probe's output that are kept

	// A parent stays in the container only while probes begin at most this far apart. For rarer ones, its memory
	// is worth more than the CPU time that it saves.
	frequentProbes = shim.StaysFor * 4 / 5

	// With lower limits, the application might miss the threads and memory of a waiting parent.
	minRoomyPids, minRoomyMemory = 256, 64 << 20
)

// ErrProbeTimeout means that a probe did not end in time and was killed.
var ErrProbeTimeout = errors.New("timed out")

// ErrProbeNotStarted means that the node could not run a probe, which says nothing about the container.
var ErrProbeNotStarted = errors.New("not started")

// A prober is the parent of a container's health checks; see shim.Command.Repeats.
type prober struct {
	*command
	*execution
}

// probing is what a container keeps between two health checks.
type probing struct {
	idle     atomic.Pointer[prober]
	last     atomic.Pointer[time.Time]
	stopping atomic.Bool
}

// stop lets no parent stay any longer, because a container's init process may wait for all other processes.
func (s *probing) stop() {
	s.stopping.Store(true)
	if p := s.idle.Swap(nil); p != nil {
		p.end()
	}
}

// Probe runs argv in a running task, as its health check does: with the
// container's own user, environment and working directory. output is what it
// wrote, the last 4 KiB of it. A probe that is not done timeout after it began
// is killed (ErrProbeTimeout).
func (r *Runtime) Probe(ctx context.Context, id swarm.TaskID, argv []string, timeout time.Duration) (exit int, output []byte, err error) {
	return r.probeAcrossPauses(func() (int, []byte, error) { return r.probe(ctx, id, argv, timeout) })
}

func (r *Runtime) probe(ctx context.Context, id swarm.TaskID, argv []string, timeout time.Duration) (exit int, output []byte, err error) {
	var kept lastBytes
	p := r.resumeProber(ctx, id, argv, timeout)
	if p == nil {
		if p, err = r.startProber(ctx, id, argv, timeout, &kept); err != nil {
			return 0, nil, err
		}
	}
	began := time.Now()
	last := p.life.probing.last.Swap(&began)
	exit, idle, err := p.await(ctx, timeout, &kept)
	stays := idle && last != nil && began.Sub(*last) < frequentProbes && p.hasRoom()
	if !stays || !p.life.probing.idle.CompareAndSwap(nil, p) {
		p.end()
	}
	if p.life.probing.stopping.Load() {
		p.life.probing.stop()
	}
	switch {
	case (err != nil || exit != 0) && lacksProcesses():
		return 0, kept.bytes(), fmt.Errorf("probe %s: %w: the node has run out of processes", id, ErrProbeNotStarted)
	case errors.Is(err, ErrProbeTimeout):
		return 0, kept.bytes(), fmt.Errorf("health check %w after %s", ErrProbeTimeout, timeout)
	case err != nil:
		return 0, kept.bytes(), fmt.Errorf("probe %s: %w", id, err)
	}
	return exit, kept.bytes(), nil
}

// hasRoom reports whether the container's limits allow for a parent between two probes.
func (p *prober) hasRoom() bool {
	below := func(limit *int64, least int64) bool { return limit != nil && *limit > 0 && *limit < least }
	switch l := p.limits; {
	case l == nil:
		return true
	case l.Pids != nil && below(l.Pids.Limit, minRoomyPids):
		return false
	default:
		return l.Memory == nil || !below(l.Memory.Limit, minRoomyMemory)
	}
}

// resumeProber starts argv through the container's idle prober. It returns nil if that fails for any reason.
func (r *Runtime) resumeProber(ctx context.Context, id swarm.TaskID, argv []string, timeout time.Duration) *prober {
	l, err := r.alive(id)
	if err != nil || checkArguments(id, argv) != nil {
		return nil
	}
	p := l.probing.idle.Swap(nil)
	if p == nil {
		return nil
	}
	p.what.Args = argv
	release := r.deferPauses(l.container.ID())
	err = p.hearStart(ctx, p.what, nil, max(timeout, minStartTimeout))
	release()
	if err != nil {
		p.end()
		return nil
	}
	return p
}

// startProber starts argv below a new parent.
func (r *Runtime) startProber(ctx context.Context, id swarm.TaskID, argv []string, timeout time.Duration, output io.Writer) (*prober, error) {
	e, err := r.process(r.namespaced(ctx), swarm.ExecRequest{Task: id, Args: argv})
	if err != nil {
		return nil, err
	}
	e.what.Repeats = true
	c, files, err := r.startExecution(ctx, e, dialog{timeout: timeout})
	if refusal, ok := errors.AsType[*shim.Refusal](err); ok && refusal.Code > 0 {
		return nil, contentError("cannot run %s: %s", argv[0], refusal.Reason)
	}
	if err != nil {
		return nil, fmt.Errorf("probe %s: %w: %w", id, ErrProbeNotStarted, err)
	}
	p := &prober{c, e}
	go func() {
		_, _ = io.Copy(output, files.stdout) // the shim of an older build leaves the output there
		files.close()
		<-c.gone
		if e.life.probing.idle.CompareAndSwap(p, nil) {
			p.end()
		}
	}()
	return p, nil
}

// await copies a started probe's output, and returns its exit code. If idle is set, the prober can run another.
func (p *prober) await(ctx context.Context, timeout time.Duration, output io.Writer) (exit int, idle bool, err error) {
	defer context.AfterFunc(ctx, func() { p.control.Close() })()
	if timeout > 0 {
		_ = p.control.SetReadDeadline(time.Now().Add(timeout))
	}
	from, exited := bufio.NewReader(p.control), false
	for {
		word, argument, err := readWord(from)
		if err == nil && word == shim.Output {
			_, err = io.CopyN(output, from, int64(argument))
		}
		switch {
		case err != nil && exited:
			return exit, false, nil
		case err != nil && ctx.Err() != nil:
			return 0, false, context.Cause(ctx)
		case errors.Is(err, os.ErrDeadlineExceeded):
			return 0, false, ErrProbeTimeout
		case err != nil:
			return exitKilled, false, nil // the parent was killed
		case word == shim.Idle && exited:
			return exit, true, nil
		case word == shim.Exited && !exited: // what the command started may still write
			exit, exited = int(argument), true
			_ = p.control.SetReadDeadline(time.Now().Add(lastOutput))
		}
	}
}

// readWord reads the type of a parent's next message, and the byte that belongs to it.
func readWord(from io.ByteReader) (word, argument byte, err error) {
	if word, err = from.ReadByte(); err == nil && word != shim.Idle {
		argument, err = from.ReadByte()
	}
	return word, argument, err
}

// lastBytes keeps the last probeOutput bytes: a program's last lines explain why it
// failed.
type lastBytes struct {
	mu   sync.Mutex
	data []byte
}

// Write keeps what there is room for.
func (b *lastBytes) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p[max(0, len(p)-probeOutput):]...)
	b.data = append(b.data[:0], b.data[max(0, len(b.data)-probeOutput):]...)
	return len(p), nil
}

func (b *lastBytes) bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes.Clone(b.data)
}
