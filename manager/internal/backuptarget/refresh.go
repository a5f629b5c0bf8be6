package backuptarget

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// refreshTimeout limits how long a command or a rollout waits for the buckets.
const refreshTimeout = 10 * time.Second

// Unread is a target that Refresh could not read.
type Unread struct {
	Target string
	Err    error
}

// Describe joins the failures of a Refresh into one line.
func Describe(unread []Unread) string {
	var parts []string
	for _, u := range unread {
		parts = append(parts, fmt.Sprintf("cannot read backup target %s: %v", u.Target, u.Err))
	}
	return strings.Join(parts, "; ")
}

// Unknown returns the targets that may have backups of which the cluster has no record.
func Unknown(view *store.View) []swarm.BackupTarget {
	// Another cluster writes to a read-only target.
	return slices.DeleteFunc(view.BackupTargets(), func(t swarm.BackupTarget) bool { return !t.ReadOnly && !t.Unlisted })
}

// Refresh is Import for a decision that is waiting. It reads the targets concurrently, and only the
// directories of the given volumes unless there are none.
func (t Targets) Refresh(ctx context.Context, targets []swarm.BackupTarget, volumes ...swarm.VolumeID) []Unread {
	ctx, cancel := context.WithTimeoutCause(ctx, refreshTimeout, fmt.Errorf("no complete response within %s", refreshTimeout))
	defer cancel()
	results := make([]Unread, len(targets))
	var reading sync.WaitGroup
	for i, target := range targets {
		reading.Go(func() {
			_, err := t.Import(ctx, target.Name, volumes...)
			results[i] = Unread{target.Name, err}
		})
	}
	reading.Wait()
	return slices.DeleteFunc(results, func(u Unread) bool { return u.Err == nil || errors.Is(u.Err, ErrUnreadable) })
}
