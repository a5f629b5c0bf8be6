package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent"
)

const (
	systemctlTimeout = 20 * time.Second

	// stopExtension is how much extra time the daemon requests from systemd during shutdown. The
	// daemon repeats the request while containers are still stopping.
	stopExtension = time.Minute
)

// hostIsShuttingDown reports whether systemd is powering off or rebooting the host. SIGTERM alone
// does not distinguish that from `systemctl restart gitswarm`.
func hostIsShuttingDown(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // exits 1 in every state but "running"
	return strings.TrimSpace(string(state)) == "stopping"
}

// announceTimeout limits how long the daemon tries to announce that it stops.
const announceTimeout = time.Second

// afterAnnouncing returns a context that ends with ctx, but only after the cluster has learned that this
// node's containers keep running. A clean restart of the daemon then does not count as a failure. The
// leader expects the restart of an upgrade already.
//
// If the host shuts down and standby copies need a last sync, the containers stop first instead. That
// sync needs the agent, and this node's manager may be needed for a quorum.
func (d *daemon) afterAnnouncing(ctx context.Context) (context.Context, func()) {
	detached := context.WithoutCancel(ctx)
	running, cancel := context.WithCancelCause(detached)
	unregister := context.AfterFunc(ctx, func() {
		defer cancel(context.Cause(ctx))
		d.mu.Lock()
		agent := d.agent
		d.mu.Unlock()
		switch {
		case agent == nil || errors.Is(context.Cause(ctx), errRestart):
		case !hostIsShuttingDown(detached):
			limited, stop := context.WithTimeout(detached, announceTimeout)
			defer stop()
			nodeagent.AnnounceRestart(limited, agent)
		case nodeagent.NeedsFinalSync(agent):
			d.shutDown(detached, agent, nodeagent.StopAndSync)
		}
	})
	return running, func() { unregister(); cancel(nil) }
}

// shutDown moves the floating IP away and calls stop, while it keeps systemd from timing out. Only the
// first call has an effect.
func (d *daemon) shutDown(ctx context.Context, agent *nodeagent.Agent, stop func(context.Context, *nodeagent.Agent)) {
	yield := d.yieldFloatingIP.Swap(nil)
	if yield == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.config.Log.Info("the host is shutting down; stopping containers")
	// The next agent must restart the containers, even after a soft reboot, which preserves /run.
	for _, file := range []string{agentRanFile, instanceFile} {
		if err := os.Remove(filepath.Join(d.config.RunDir, file)); err != nil {
			d.config.Log.Warn("failed to record shutdown", "err", err)
		}
	}

	var extending sync.WaitGroup
	extending.Go(func() {
		for ctx.Err() == nil {
			if _, err := systemd.SdNotify(false, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", stopExtension.Microseconds())); err != nil {
				d.config.Log.Warn("failed to extend the systemd stop timeout", "err", err)
			}
			_ = sleep.For(ctx, stopExtension/4) // the loop checks ctx
		}
	})
	(*yield)(ctx)
	stop(ctx, agent)
	cancel()
	extending.Wait()
}

// agentRanFile exists in the run directory once an agent has run since the host booted.
const agentRanFile = "agent-ran"
