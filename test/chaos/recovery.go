package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// checkRecovery expects the cluster to recover within the recovery timeout. If it does not, the
// commands that `gitswarm status` suggests must repair it.
func (r *run) checkRecovery(ctx context.Context) {
	r.logf("all faults and operations have ended")
	broken := r.awaitRecovery(ctx)
	if len(broken) > 0 && len(r.failures()) == 0 {
		r.logf("not recovered after %s: %s", r.recovery, strings.Join(broken, "; "))
		if r.repair(ctx) {
			broken = r.awaitRecovery(ctx)
		}
		if len(broken) > 0 {
			r.failf(checkRecovery, "not recovered after %s, and no command suggested by status repairs it: %s", r.recovery, strings.Join(broken, "; "))
		}
	}
	if len(broken) == 0 {
		r.logf("recovered")
	}
}

// awaitRecovery waits until everything has worked for statusGrace. On timeout, it returns what is
// still broken. It gives up early if the run has already failed.
func (r *run) awaitRecovery(ctx context.Context) []string {
	start := time.Now()
	lastBroken := start
	for sleep.For(ctx, probeInterval) == nil {
		now := r.lastRound.Load()
		if now == nil || now.began.Before(start) {
			continue
		}
		commit, content := r.repo.newest()
		broken := now.unrecovered(len(r.nodes), commit, content)
		switch {
		case len(broken) > 0:
		case now.began.Sub(lastBroken) < statusGrace:
			continue
		default:
			err := r.writeBatch(ctx, r.nodes[0])
			if err == nil {
				return nil
			}
			broken = []string{"writes fail: " + err.Error()}
		}
		if lastBroken = now.began; lastBroken.Sub(start) > r.recovery || len(r.failures()) > 0 {
			return broken
		}
	}
	return []string{ctx.Err().Error()}
}

// unrecovered returns the reasons why a round does not show a recovered cluster at the newest
// commit.
func (now round) unrecovered(nodes int, commit string, content release) []string {
	reasons := now.status.unsettled(nodes, commit)
	if len(now.broken) > 0 {
		reasons = append(reasons, now.summary())
	}
	if len(reasons) > 0 {
		return reasons
	}
	newest := fmt.Sprintf("v%d", content.Web)
	if len(now.versions) != 1 || now.versions[newest] != (now.status.stack(webStack).Sync == "synced") {
		return []string{fmt.Sprintf("%s is %s at %s, but serves %v", webStack, now.status.stack(webStack).Sync, newest, now.versions)}
	}
	return nil
}

// repair runs the commands that `gitswarm status` suggests on any node, and reports whether there
// were any.
func (r *run) repair(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, r.operationTimeout())
	defer cancel()
	var done []string
	for _, n := range r.nodes {
		page := n.status(ctx)
		lines := page.commands()
		if !r.deployed { // later, the database has served, so a report of incomplete data is a fault
			lines = append(lines, page.commandsToKeepData()...)
		}
		for _, line := range lines {
			switch {
			case line == restartCommand:
				r.logf("OPERATION %s (on %s)", line, n.Name)
				n.processes.Lock()
				r.disturb()
				n.Stop()
				r.startDaemon(ctx, n)
				n.processes.Unlock()
			case !slices.Contains(done, line):
				r.commandOn(ctx, n, strings.Fields(line)[1:]...)
			}
			done = append(done, line)
		}
	}
	return len(done) > 0
}
