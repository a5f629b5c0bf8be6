package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	retryInterval = 4 * time.Second
	maxAttempts   = 3
)

// operationTimeout returns the timeout of an operation, including retries.
func (r *run) operationTimeout() time.Duration { return 2 * r.recovery }

// defects are the settings that break a release: the web service either never becomes healthy or
// exits immediately.
var defects = []string{"APP_UNHEALTHY=0s", "APP_EXIT_AFTER=0s"}

// operate runs an operation. Commands may fail because of concurrent faults; the checks evaluate
// the cluster's behavior afterwards.
func (r *run) operate(ctx context.Context, e event) error {
	ctx, cancel := context.WithTimeout(ctx, r.operationTimeout())
	defer cancel()
	switch e.kind {
	case opBadRelease:
		return r.release(e.kind, func(next *release) { next.Web, next.Defect = next.Web+1, defects[e.variant%len(defects)] })
	case opRelease:
		return r.release(e.kind, func(next *release) { next.Web, next.Defect = next.Web+1, "" })
	case opDatabaseRelease:
		return r.release(e.kind, func(next *release) { next.Database++ })
	case opScale:
		r.command(ctx, "scale", fmt.Sprintf("%s/web=%d", webStack, 1+e.variant%4))
	case opDrain:
		r.drain(ctx, e)
	case opMove:
		e.role = databaseNode
		retryVolumeOp(ctx, func() bool {
			return r.command(ctx, "volume", "move", volume, r.other(r.target(ctx, e), e.variant).Name)
		})
	case opBackup:
		retryVolumeOp(ctx, func() bool { return r.command(ctx, "volume", "backup", volume) })
	case opRestore:
		retryVolumeOp(ctx, func() bool { return r.restore(ctx) })
	case opUpgrade:
		r.upgrading.Lock()
		defer r.upgrading.Unlock()
		if !r.retry(ctx, "upgrade", lab.NextBinary) {
			r.failf(checkUpgrade, "`gitswarm cluster upgrade` has failed for %s", r.operationTimeout())
		}
	}
	return nil
}

func (r *run) release(k kind, change func(*release)) error {
	commit, err := r.repo.push(change)
	r.logf("OPERATION %s: pushed %.7s", k, commit)
	return err
}

// command runs gitswarm on a manager, and reports whether it succeeded.
func (r *run) command(ctx context.Context, args ...string) bool {
	_, ok := r.commandOn(ctx, r.manager(), args...)
	return ok
}

func (r *run) commandOn(ctx context.Context, n *node, args ...string) (output string, ok bool) {
	line := strings.Join(args, " ")
	r.logf("OPERATION gitswarm %s (on %s)", line, n.Name)
	output, exit := n.Run(ctx, args...)
	r.logf("exit %d of %s: %s", exit, line, lastLine(output))
	return output, exit == 0
}

// retry runs a command until it succeeds or ctx is done.
func (r *run) retry(ctx context.Context, args ...string) bool {
	for !r.command(ctx, args...) {
		if sleep.For(ctx, retryInterval) != nil {
			return false
		}
	}
	return true
}

// drain drains a node and activates it again, even if the drain seemed to fail.
func (r *run) drain(ctx context.Context, e event) {
	n := r.target(ctx, e)
	n.draining.Lock()
	defer n.draining.Unlock()
	n.drained.Store(true)
	defer n.drained.Store(false)
	r.command(ctx, "node", "drain", n.Name)
	_ = sleep.For(ctx, e.duration) // on cancellation the next command fails too
	r.retry(ctx, "node", "activate", n.Name)
}

// retryVolumeOp tries a volume operation up to maxAttempts times. The cluster rejects the operation
// while another one is in progress, or if the database has only just become healthy.
func retryVolumeOp(ctx context.Context, attempt func() bool) {
	for range maxAttempts {
		if attempt() || sleep.For(ctx, retryInterval) != nil {
			return
		}
	}
}

// restore stops the client, takes a backup and restores it. The backup holds every acknowledged
// row, so none may be missing afterwards, whether the restore succeeds or not.
func (r *run) restore(ctx context.Context) (backedUp bool) {
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	output, ok := r.commandOn(ctx, r.manager(), "volume", "backup", volume, "-o", "json")
	var backup struct{ ID string }
	if !ok || json.Unmarshal([]byte(output), &backup) != nil {
		return false
	}
	if r.command(ctx, "volume", "restore", volume, "--backup", backup.ID) {
		return true
	}
	// A restore continues when its command is interrupted.
	if err := lab.Poll(ctx, r.operationTimeout(), "the restore has ended", func() bool { return r.restoresEnded(ctx) }); err != nil {
		r.failf(checkRecovery, "a restore has not ended after %s", r.operationTimeout())
	}
	return true
}

// restoresEnded reports whether all restores have finished. It queries the leader's API, because no
// command lists restores and followers may be stale.
func (r *run) restoresEnded(ctx context.Context) bool {
	if sleep.For(ctx, time.Second) != nil || !r.manager().status(ctx).current() {
		return false
	}
	type restore struct{ Phase string }
	var restores []restore
	return r.target(ctx, event{role: leaderNode}).get(ctx, "/v1/volumes/restores", &restores) == nil &&
		!slices.ContainsFunc(restores, func(r restore) bool { return r.Phase != "done" && r.Phase != "failed" })
}
