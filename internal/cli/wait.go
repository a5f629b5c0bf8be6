package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// ReconnectInterval is the interval between attempts to reconnect to the daemon.
const ReconnectInterval = time.Second

// restartTimeout is how long a killed daemon may take to start again.
const restartTimeout = 10 * time.Second

// AwaitGoal waits until the goal is reached or the timeout expires, and prints progress to stderr.
// If the outcome is not healthy, it returns an ExitError with the matching exit code. It reconnects
// if the daemon restarts.
func AwaitGoal(ctx context.Context, a *App, goal status.Goal, timeout time.Duration) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	began, reached := time.Now(), false
	deadline := began.Add(timeout)
	progress := progress{app: a, shown: map[string]bool{}}
	for {
		outcome, err := awaitGoalOnce(ctx, a, client, goal, time.Until(deadline), &progress)
		lost := errors.Is(err, ErrStreamEnded) || errors.Is(err, ErrUnreachable) || IsTransient(err)
		reached = reached || !errors.Is(err, ErrUnreachable)
		starting := errors.Is(err, syscall.ECONNREFUSED) && time.Since(began) < restartTimeout // the socket exists, but nothing listens yet
		switch {
		case err == nil:
			if err := writeOutcome(a, a.Stdout, outcome); err != nil {
				return err
			}
			if outcome.Code != status.CodeHealthy {
				return &ExitError{Code: outcome.Code}
			}
			return nil
		case !lost || !reached && !starting:
			return err
		case time.Now().After(deadline):
			return &ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("wait: timed out: %w", err)}
		}
		if IsTransient(err) {
			progress.line("the cluster is not available yet, retrying: " + err.Error())
		} else {
			progress.line("lost the connection to the daemon, reconnecting")
		}
		if err := sleep.For(ctx, ReconnectInterval); err != nil {
			return err
		}
	}
}

func awaitGoalOnce(ctx context.Context, a *App, c *Client, goal status.Goal, remaining time.Duration, progress *progress) (status.Outcome, error) {
	query := url.Values{"seconds": {strconv.Itoa(max(int(remaining.Seconds()+0.5), 1))}}
	if goal.Stack != "" {
		query.Set("stack", string(goal.Stack))
	}
	if len(goal.Stacks) > 0 {
		query.Set("stacks", prose.Join(goal.Stacks, ","))
	}
	if len(goal.Services) > 0 {
		query.Set("services", strings.Join(goal.Services, ","))
	}
	if goal.Revision != "" {
		query.Set("revision", goal.Revision)
	}
	if goal.Change != "" {
		query.Set("change", goal.Change)
	}
	if goal.Source != "" {
		query.Set("source", string(goal.Source))
	}
	if goal.Accepted {
		query.Set("accepted", "true")
	}
	if goal.Variables {
		query.Set("variables", "true")
	}
	if goal.IgnoreBuilds {
		query.Set("ignoreBuilds", "true")
	}
	if goal.After > 0 {
		query.Set("after", strconv.FormatUint(goal.After, 10))
	}

	var outcome *status.Outcome
	err := c.Stream(ctx, "/v1/wait", query, func(data []byte) error {
		var line control.WaitLine
		if err := json.Unmarshal(data, &line); err != nil {
			return fmt.Errorf("read progress: %w", err)
		}
		for _, text := range line.Pending {
			progress.line(text)
		}
		outcome = line.Outcome
		return nil
	})
	if outcome != nil {
		return *outcome, nil
	}
	if err == nil {
		err = ErrStreamEnded
	}
	return status.Outcome{}, err
}

// IsTransient reports whether err is a transient API error: the cluster has no leader or no quorum, or
// the local manager is still starting.
func IsTransient(err error) bool {
	var failed *failure.Failure
	return errors.As(err, &failed) && slices.Contains([]string{forward.CodeNoLeader, forward.CodeNoQuorum, control.CodeJoining}, failed.Code)
}

// progress prints each distinct line once. It writes to stderr so that scripts can parse stdout.
type progress struct {
	app   *App
	shown map[string]bool
}

func (p *progress) line(text string) {
	if text == "" || p.shown[text] {
		return
	}
	p.shown[text] = true
	fmt.Fprintf(p.app.Stderr, "%s %s\n", p.app.Paint.Faint(time.Now().Format(time.TimeOnly)), text)
}

// ActOnStack sends an action, such as "resume", for a stack and prints the result. With --wait, it
// then waits for the rollout of the given services, or of the whole stack if none are given.
func ActOnStack(ctx context.Context, a *App, stack, verb string, in any, wait WaitFlags, services ...string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	goal := status.Goal{Stack: swarm.StackName(stack), Services: services, Accepted: verb != "retry" && verb != "resume" && verb != "expedite"}
	goal.IgnoreBuilds = wait.IgnoreBuilds
	if wait.Wait && verb != "resume" { // resume reports the outcome of the latest commit, even if that rollout already finished
		var before status.Stack
		if err := client.Get(ctx, "/v1/stacks/"+url.PathEscape(stack), nil, &before); err != nil {
			return err
		}
		continues := verb == "promote" || verb == "start" && before.Rollout != nil && before.Rollout.Over == nil
		if before.Rollout != nil && !continues {
			goal.After = before.Rollout.ID
		}
		if wait.Rebuilds && (before.Sync == "building" || before.Sync == "build-failed") {
			goal.Accepted = false
		}
	}

	var done control.Done
	if err := client.Post(ctx, "/v1/stacks/"+url.PathEscape(stack)+"/"+verb, in, &done); err != nil {
		return err
	}
	if err := a.ShowDone(done); err != nil || !wait.Wait {
		return err
	}
	goal.Change = done.Change
	return AwaitGoal(ctx, a, goal, wait.Timeout)
}

// WaitFlags holds the --wait and --timeout flags of commands that can wait for a rollout.
type WaitFlags struct {
	Wait    bool
	Timeout time.Duration

	IgnoreBuilds bool // not a flag: set by commands that start no build
	Rebuilds     bool // not a flag: the command builds the newest commit, even if that is not deployed
}

// Add registers the flags on cmd.
func (f *WaitFlags) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Wait, "wait", false, "wait for the rollout to finish and exit with its result (for exit codes, see gitswarm status --help)")
	cmd.Flags().DurationVar(&f.Timeout, "timeout", 30*time.Minute, "maximum time to wait")
}

// writeOutcome prints the result of a wait.
func writeOutcome(a *App, w io.Writer, outcome status.Outcome) error {
	if a.Output == "json" || a.Output == "yaml" {
		return a.Encode(outcome, a.Output)
	}
	word := a.Paint.State(outcome.Word)
	if outcome.Code != status.CodeHealthy {
		word = a.Paint.Red(outcome.Word)
	}
	fmt.Fprintf(w, "%s  %s\n", word, outcome.Text)
	return nil
}
