package pullrequests

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxRehearsals = 2 // at a time in a cluster, because each needs a second set of containers and volumes

	minRehearsalBackoff = 5 * time.Second
	maxRehearsalBackoff = 5 * time.Minute
)

type previewKey struct {
	source swarm.SourceID
	name   string
}

// A rehearsalQueue starts and cancels the rehearsals of one term. Nothing but their results is stored, so a new
// leader removes the temporary previews and starts again.
type rehearsalQueue struct {
	*Runner
	jobs    map[previewKey]*rehearsalJob
	running sync.WaitGroup
	wake    controller.Signal
}

// A rehearsalJob is the latest attempt to rehearse one subject.
type rehearsalJob struct {
	subject string
	attempt int // from 1
	cancel  context.CancelFunc
	retryAt atomic.Pointer[time.Time] // nil while it runs
}

func (q *rehearsalQueue) controller() controller.Controller {
	keys := func(changes store.Touched) []string {
		if changes.Everything || len(changes.Stacks) > 0 {
			return []string{controller.All}
		}
		return nil
	}
	return controller.Controller{
		Name: "rehearsals", Store: q.Store, Keys: keys, Debounce: rehearsalPoll, Wake: q.wake, Reconcile: q.reconcile,
	}
}

func (q *rehearsalQueue) reconcile(ctx context.Context, _ controller.Request) (next time.Time, err error) {
	running := map[previewKey]bool{} // read first, so that the view has the results of the others
	for key, job := range q.jobs {
		if job.retryAt.Load() == nil {
			running[key] = true
		}
	}
	view := q.Store.View()
	due := slices.DeleteFunc(view.PreviewEnvironments(), func(p previewenv.Preview) bool { return !p.ReadyToRehearse() })
	for key, job := range q.jobs {
		if !slices.ContainsFunc(due, func(p previewenv.Preview) bool {
			return key == previewKey{p.Source, p.Name} && job.subject == p.RehearsalSubject()
		}) {
			if job.cancel(); !running[key] {
				delete(q.jobs, key)
			}
		}
	}
	for _, stack := range view.Previews() {
		if key := (previewKey{stack.Preview.Source, stack.Preview.Rehearses}); key.name != "" && !running[key] {
			err = errors.Join(err, q.removeRehearsal(ctx, key))
		}
	}
	for _, p := range due {
		key, attempt := previewKey{p.Source, p.Name}, 1
		if running[key] || len(running) >= maxRehearsals {
			continue
		}
		if last := q.jobs[key]; last != nil {
			if delay := time.Until(*last.retryAt.Load()); delay > 0 {
				if at := q.Store.Now().Add(delay); next.IsZero() || at.Before(next) {
					next = at
				}
				continue
			}
			attempt = last.attempt + 1
		}
		q.jobs[key], running[key] = q.start(ctx, p, attempt), true
	}
	return next, err
}

func (q *rehearsalQueue) start(ctx context.Context, preview previewenv.Preview, attempt int) *rehearsalJob {
	ctx, cancel := context.WithCancel(ctx)
	job := &rehearsalJob{subject: preview.RehearsalSubject(), attempt: attempt, cancel: cancel}
	q.running.Go(func() {
		defer cancel()
		r := &rehearsal{Runner: q.Runner, preview: preview, attempt: attempt}
		if err := r.run(ctx); err != nil && ctx.Err() == nil {
			q.Log.Warn("rehearsal has no result; will retry", "preview", preview.Name, "err", err)
		}
		job.retryAt.Store(new(time.Now().Add(backoff.Delay(minRehearsalBackoff, maxRehearsalBackoff, attempt-1))))
		q.wake.Notify()
	})
	return job
}

// temporaryStacks returns the stacks that rehearse a preview, including those that are being removed.
func (r *Runner) temporaryStacks(of previewKey) []swarm.StackRecord {
	return slices.DeleteFunc(r.Store.View().Previews(), func(s swarm.StackRecord) bool {
		return of != previewKey{s.Preview.Source, s.Preview.Rehearses}
	})
}

// removeRehearsal also stops a migration that is running, which the removal of a stack would wait for.
func (r *Runner) removeRehearsal(ctx context.Context, of previewKey) error {
	if stacks := slices.DeleteFunc(r.temporaryStacks(of), func(s swarm.StackRecord) bool { return s.Removing }); len(stacks) > 0 {
		if _, err := r.removeStacks(ctx, stacks, ""); err != nil {
			return err
		}
	}
	var steps []swarm.Task
	for _, stack := range r.temporaryStacks(of) {
		steps = append(steps, r.Store.View().Tasks(stack.Name)...)
	}
	steps = slices.DeleteFunc(steps, func(t swarm.Task) bool { return !t.IsPreStart() || !t.Status.State.Live() })
	return disruption.StopTasks(ctx, r.Store, steps, "the rehearsal was canceled")
}

// repeatRehearsal discards a result that has not passed, because a user has requested the preview again.
func (r *Runner) repeatRehearsal(ctx context.Context, source swarm.SourceID, name string) (err error) {
	record, _ := r.Store.View().PreviewRecord(source, name)
	if last := record.Rehearsal; !last.Ended.IsZero() && last.Migration != previewenv.Worked {
		update := &previewenv.Update{Source: source, Name: name, Rehearsal: &previewenv.Rehearsal{}}
		_, err = r.Store.Propose(ctx, store.Command{UpdatePreview: update})
	}
	return err
}
