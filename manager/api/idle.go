package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// wakeTimeout is how long an exec request waits for an idle preview to start.
const wakeTimeout = time.Minute

// awaitExecTask is like execTask, but first wakes an idle stack and waits for one of its tasks to
// run.
func (s *Server) awaitExecTask(ctx context.Context, target string) (swarm.TaskID, error) {
	changes := s.Changes()
	defer changes.Close()
	timeout := time.NewTimer(wakeTimeout)
	defer timeout.Stop()
	for woken := false; ; {
		changed := changes.Next()
		task, err := s.execTask(ctx, target)
		if err == nil {
			return task, nil
		}
		if failed, ok := errors.AsType[*Failure](err); !ok || failed.Status != http.StatusConflict {
			return "", err // waiting would not help
		}
		if !woken {
			sel, _ := parseTarget(target) // already validated by execTask
			wasIdle, failed := s.previews().WakePreview(ctx, sel.stack, access.By(ctx))
			if woken = wasIdle; !wasIdle || failed != nil {
				return "", err
			}
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-timeout.C:
			return "", err
		case <-changed:
		}
	}
}
