package preview

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const pollInterval = 500 * time.Millisecond

var errSuperseded = errors.New("was superseded")

// A waiter follows a preview until a deadline.
type waiter struct {
	app      *cli.App
	client   *cli.Client
	deadline time.Time
}

func newWaiter(a *cli.App, timeout time.Duration) (waiter, error) {
	client, err := a.Client()
	return waiter{a, client, time.Now().Add(timeout)}, err
}

// awaitCommit waits for what the commit's status on the forge waits for: the rollouts, the data and the rehearsal.
func awaitCommit(ctx context.Context, a *cli.App, preview control.Preview, timeout time.Duration) error {
	w, err := newWaiter(a, timeout)
	if err != nil {
		return err
	}
	var outcome bytes.Buffer // of the rollouts, which may turn out to be those of another commit
	if err = w.awaitRollouts(ctx, preview, &outcome); err == nil && preview.DataFrom != "" {
		preview, err = w.poll(ctx, preview, func(p control.Preview) string {
			if p.Rehearsal != nil && p.Rehearsal.State == previewenv.Rehearsing {
				return cmp.Or(loading(p), p.Rehearsal.Summary)
			}
			return loading(p)
		})
	}
	if !errors.Is(err, errSuperseded) {
		fmt.Fprint(a.Stderr, &outcome) // stdout is reserved for the preview's URLs
	}
	if err != nil || preview.DataFrom == "" {
		return err
	}
	printData(a.Stderr, preview)
	printRehearsal(a.Stderr, preview.Rehearsal)
	if preview.Rehearsal != nil && preview.Rehearsal.State == previewenv.RehearsalFailed {
		return &cli.ExitError{Code: status.CodeFailed}
	}
	return nil
}

// awaitRollouts waits for the preview's stacks. They would wait forever for data that has failed, so that ends it too.
func (w waiter) awaitRollouts(ctx context.Context, preview control.Preview, outcome io.Writer) error {
	goal := status.Goal{Accepted: true}
	for _, stack := range preview.Stacks {
		goal.Stacks = append(goal.Stacks, swarm.StackName(stack))
	}
	app := *w.app
	app.Stdout = outcome
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		result <- cli.AwaitGoal(waiting, &app, goal, time.Until(w.deadline))
		cancel()
	}()
	for preview.DataFrom != "" && sleep.For(waiting, pollInterval) == nil {
		if _, err := w.reload(waiting, preview); isVerdict(err) {
			cancel()
			<-result //nolint:errcheck // it was canceled
			return err
		}
	}
	err := <-result
	if err != nil && !isVerdict(err) {
		return err
	}
	_, later := w.reload(ctx, preview) // if another commit has replaced the requested one, err is that commit's result
	if isVerdict(later) {
		return later
	}
	return cmp.Or(err, later)
}

func isVerdict(err error) bool {
	_, found := errors.AsType[*cli.ExitError](err)
	return found
}

// reload returns the current state of a preview. It fails with an exit code if the preview has another commit by
// now, or cannot get its data.
func (w waiter) reload(ctx context.Context, known control.Preview) (control.Preview, error) {
	var previews []control.Preview
	if err := w.client.Get(ctx, "/v1/previews", nil, &previews); err != nil {
		return known, fmt.Errorf("check the state of preview %s: %w", known.Name, err)
	}
	at := slices.IndexFunc(previews, func(p control.Preview) bool { return p.Name == known.Name && p.Source == known.Source })
	if at < 0 {
		return known, fmt.Errorf("preview %s was removed", known.Name)
	}
	p := previews[at]
	if own, current := swarm.Revision(known.Revision), swarm.Revision(p.Revision); current.Commit() != own.Commit() {
		return p, &cli.ExitError{Code: status.CodeSuperseded, Err: fmt.Errorf("preview %s: %s %w by %s", p.Name, own.Short(), errSuperseded, current.Short())}
	}
	if failed := volumesIn(p, previewenv.LoadFailed); len(failed) > 0 {
		err := fmt.Errorf("preview %s is waiting for data: %s", p.Name, failed[0].Reason)
		return p, &cli.ExitError{Code: status.CodeFailed, Err: err}
	}
	return p, nil
}

// poll reloads a preview until pending, which says what is still awaited, returns "".
func (w waiter) poll(ctx context.Context, p control.Preview, pending func(control.Preview) string) (_ control.Preview, err error) {
	for shown := ""; ; {
		p, err = w.reload(ctx, p)
		text := pending(p)
		switch {
		case errors.Is(err, cli.ErrUnreachable), cli.IsTransient(err):
			text = "the cluster is not available, retrying"
		case err != nil, text == "":
			return p, err
		}
		if time.Now().After(w.deadline) {
			return p, &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("wait: timed out: %s", text)}
		}
		if text != shown {
			shown = text
			fmt.Fprintln(w.app.Stderr, w.app.Paint.Faint(time.Now().Format(time.TimeOnly)), text)
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return p, err
		}
	}
}
