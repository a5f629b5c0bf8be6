package nodeagent

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/internal/firststart"
	"github.com/gitswarm/gitswarm/nodeagent/network/listening"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	minFirstStartPoll = 50 * time.Millisecond
	maxFirstStartPoll = time.Second
)

// openFirstStart examines the data of the task's container with firststart.Begin or Resume. It returns nil
// if the task has no data directories.
func (w *worker) openFirstStart(ctx context.Context, open func(firststart.Container) (*firststart.Start, error)) (start *firststart.Start) {
	w.mu.Lock()
	c := firststart.Container{Task: w.task, Runs: w.agent.runsContainer}
	if w.spec != nil {
		c.Init = w.spec.Init
		for _, mount := range w.spec.Mounts {
			if mount.WrittenData("") != "" {
				c.Others = append(c.Others, mount.Target)
			}
		}
	}
	w.mu.Unlock()
	if len(c.Task.Startup.DataDirs) == 0 {
		return nil
	}
	var err error
	if c.Mounts, err = w.agent.runtime.WritableMounts(ctx, w.id); err == nil {
		start, err = open(c)
	}
	if err != nil {
		w.agent.log.Warn("failed to record a first start; an interruption would go unnoticed", "task", w.id, "err", err)
	}
	return start
}

// checkFirstStart returns an error if a volume's data is not fit for a backup. The ID may be empty.
func (a *Agent) checkFirstStart(id swarm.VolumeID) error {
	if id == "" || a.runtime.copies == nil {
		return nil
	}
	dir, err := a.runtime.copies.VolumePath(id)
	if err == nil && firststart.Unfinished(dir) {
		err = fmt.Errorf("the first start on volume %s is still running or was cut short, so its data may be incomplete; see `gitswarm status`", id.Shown())
	}
	return err
}

func (a *Agent) runsContainer(id swarm.TaskID) bool {
	return slices.ContainsFunc(a.everyone(), func(w *worker) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.id == id && (w.starting || w.seen.Container == converge.Running)
	})
}

// noteFirstStart records what a container that has started found in its data directories. The health check
// of an application with dependencies does not count, because it often exits until they are ready.
func (w *worker) noteFirstStart(start *firststart.Start, pid int, adopted bool) {
	if start == nil {
		return
	}
	w.mu.Lock()
	checked := adopted || w.seen.Check != nil && len(w.task.DependsOn) == 0
	w.mu.Unlock()
	w.logUnmarkError(start.Started(pid, checked))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.database = start.Database()
	w.seen.FirstStart, w.seen.Initializing, w.seen.Incomplete = start.Pending(), start.Initializing(0), start.Incomplete()
}

func (w *worker) logUnmarkError(err error) {
	if err != nil {
		w.agent.log.Warn("failed to record the end of a first start", "task", w.id, "err", err)
	}
}

// watchFirstStart follows a first start, if there is one, until it is over or the container has ended.
func (w *worker) watchFirstStart(start *firststart.Start) {
	if start == nil {
		return
	}
	w.mu.Lock()
	started := w.seen.Started
	w.mu.Unlock()
	w.probes.Go(func() {
		defer start.Close()
		for w.observeFirstStart(start, started) {
			if sleep.For(w.life, min(max(time.Since(started)/20, minFirstStartPoll), maxFirstStartPoll)) != nil {
				return
			}
		}
	})
}

// observeFirstStart reports whether there is more to watch. A first start is over once the container
// listens on the network, has passed its health check, has left a database's entrypoint, or exits with 0
// by itself outside of one. One that ended without writing a file leaves nothing incomplete.
func (w *worker) observeFirstStart(start *firststart.Start, started time.Time) bool {
	w.mu.Lock()
	seen, netns := w.seen, w.endpoint.NetNS
	asked := w.want == nil || w.want.Desired >= swarm.DesiredStop
	w.mu.Unlock()
	if !seen.Started.Equal(started) { // the task was revived, and its new container has a watcher of its own
		return false
	}

	running := seen.Container == converge.Running
	var over bool
	switch {
	case !start.Pending():
	case running:
		over = seen.Health.Passed || listensOnNetwork(netns) || seen.Initializing && !start.Initializing(time.Since(started))
	default:
		succeeded := seen.Container == converge.Exited && seen.Exit == 0
		interrupted := seen.Lost || asked || seen.Left
		completed := succeeded && !interrupted && !seen.Initializing
		over = seen.Health.Passed || completed || !start.Wrote()
	}
	if over {
		w.logUnmarkError(start.Finish())
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if !running {
		return false
	}
	if w.seen.Initializing && !start.Pending() {
		w.seen.Initializing, w.prepared = false, time.Now()
	}
	w.seen.FirstStart, w.seen.Incomplete = start.Pending(), start.Incomplete()
	if w.seen.Initializing != seen.Initializing || w.seen.Incomplete != seen.Incomplete {
		poke(w.wake)
	}
	return w.seen.FirstStart || w.seen.Incomplete != ""
}

// listensOnNetwork reports whether other containers could connect to the one in a network namespace.
// It reports false for a container on the host's network, whose sockets cannot be told from others.
func listensOnNetwork(netns string) bool {
	if netns == "" {
		return false
	}
	sockets, _ := listening.Ports(netns) // the namespace may be gone
	return slices.ContainsFunc(sockets, func(socket swarm.Port) bool {
		address, _ := netip.ParseAddr(socket.Address) // empty for all addresses
		return socket.Protocol == swarm.TCP && !address.IsLoopback()
	})
}
