package stack

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// remainingProblemsTimeout keeps a hanging daemon from delaying a result that is already known.
const remainingProblemsTimeout = 5 * time.Second

// showRemainingProblems prints the warnings and critical problems after a wait that succeeded or timed out. Any
// other outcome names its problem itself. A failure to read them must not change the wait's exit code.
func showRemainingProblems(ctx context.Context, a *cli.App, stack string, outcome error) {
	exit, isExit := errors.AsType[*cli.ExitError](outcome)
	if outcome != nil && (!isExit || exit.Code != status.CodeTimeout) || a.Output == "json" || a.Output == "yaml" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, remainingProblemsTimeout)
	defer cancel()
	var page status.Status
	if client, err := a.Client(); err != nil || client.Get(ctx, "/v1/status", nil, &page) != nil {
		return
	}
	if at := slices.IndexFunc(page.Stacks, func(s status.Stack) bool { return s.Name == stack }); at >= 0 {
		page.Problems = problemsOf(page.Stacks[at], page.Problems)
	} else if stack != "" {
		return
	}
	writeProblems(a.Stderr, a.Paint, slices.DeleteFunc(page.Problems, func(p status.Problem) bool {
		return p.Severity != status.Critical && p.Severity != status.Warning
	}))
}
