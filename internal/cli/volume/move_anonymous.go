package volume

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// followReplicaMove waits until a replica with only anonymous volumes runs on its new node. Canceling ctx
// cancels the move.
func followReplicaMove(ctx context.Context, a *cli.App, client *cli.Client, source moveSource, timeout time.Duration) error {
	var first status.Task // that the move has created
	for {
		var tasks []status.Task
		err := client.Get(ctx, "/v1/tasks", url.Values{"target": {string(source.service)}, "all": {"true"}}, &tasks)
		tasks = slices.DeleteFunc(tasks, func(t status.Task) bool {
			return t.Slot != source.slot || t.RunBy != "" || swarm.TaskID(t.ID).IsPreStart()
		})
		switch {
		case ctx.Err() != nil:
			ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
			defer stop()
			return errors.Join(context.Canceled, cancelMove(ctx, a, client, source))
		case errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err): // the move continues; reconnect
		case err != nil:
			return err
		case len(tasks) == 0:
			return fmt.Errorf("%s no longer exists (see `gitswarm events`)", source.volume)
		default:
			newest := slices.MaxFunc(tasks, func(a, b status.Task) int { return a.Created.Compare(b.Created) })
			if first.ID == "" {
				first = newest
			}
			if arrived, err := hasArrived(tasks, newest, first.Node); err != nil {
				return fmt.Errorf("%s was not moved: %w", source.volume, err)
			} else if arrived {
				fmt.Fprintf(a.Stdout, "%s is on %s, with its anonymous volumes\n", source.volume, newest.Hostname)
				return awaitServices(ctx, a, status.Volume{ID: source.volume, Services: []string{source.service.Name()}}, timeout)
			}
		}
		_ = sleep.For(ctx, cli.WatchInterval) // an interrupt is handled above
	}
}

// hasArrived reports whether a replica has started on a node and stopped everywhere else. It returns an error
// if that can no longer happen.
func hasArrived(tasks []status.Task, newest status.Task, node string) (bool, error) {
	switch {
	case newest.Node != node && newest.Node != "":
		return false, errors.New("it restarted on " + newest.Hostname + "; see `gitswarm events`")
	case newest.Started != nil:
		remains := func(t status.Task) bool {
			return t.Node != node && (t.State == swarm.TaskHealthy.String() || t.State == swarm.TaskStarting.String())
		}
		if slices.ContainsFunc(tasks, remains) && newest.Exit != nil {
			return false, errors.New(newest.Message)
		}
		return !slices.ContainsFunc(tasks, remains), nil
	case newest.State == swarm.TaskRejected.String(), newest.State == swarm.TaskStopped.String():
		return false, errors.New(newest.Message)
	}
	return false, nil
}
