package stack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// cannotSearch reports whether err is from a leader of an earlier release, which takes one target and
// neither grep nor until.
func cannotSearch(err error) bool { return isUnknownParameter(err, "grep", "until") }

// isUnknownParameter reports whether a manager has rejected a request because it lacks one of the query parameters.
func isUnknownParameter(err error, names ...string) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	if !ok || len(failed.Errors) == 0 || failed.Errors[0].Message != "unknown query parameter" {
		return false
	}
	return slices.Contains(names, strings.TrimPrefix(failed.Errors[0].Location, "query."))
}

// A targetLine is a line from the stream of one target.
type targetLine struct {
	control.LogLine
	data   []byte
	target int
}

// searchLocally requests each target by itself, and filters and merges the lines.
func searchLocally(ctx context.Context, client *cli.Client, targets []string, flags logFlags, since, until time.Time, emit func([]byte) error) error {
	pattern, err := regexp.Compile(flags.grep)
	if err != nil {
		return fmt.Errorf("invalid search: %w", err)
	}
	if flags.tail > 0 && !flags.access && (flags.grep != "" || !until.IsZero()) {
		flags.tail = -1 // the last lines are not the last ones that match
	}
	if flags.grep = ""; len(targets) == 0 {
		targets = []string{""}
	}
	group, ctx := errgroup.WithContext(ctx)
	var streams []chan targetLine
	for i, target := range targets {
		if i == 0 || !flags.follow { // followed lines share a channel, so that they wait for no quiet target
			streams = append(streams, make(chan targetLine))
		}
		lines := streams[len(streams)-1]
		group.Go(func() error {
			err := client.Stream(ctx, "/v1/logs", logQuery(target, flags, since, time.Time{}), func(data []byte) error {
				line := targetLine{data: slices.Clone(data), target: i}
				if err := json.Unmarshal(data, &line.LogLine); err != nil {
					return fmt.Errorf("read log line: %w", err)
				}
				if pattern.MatchString(line.Text) && (until.IsZero() || !line.At.After(until)) {
					select {
					case lines <- line:
					case <-ctx.Done():
					}
				}
				return ctx.Err()
			})
			switch {
			case err != nil:
				return err
			case flags.follow:
				return cli.ErrStreamEnded // the caller reconnects
			}
			close(lines)
			return nil
		})
	}
	group.Go(func() error { return mergeByTime(ctx, streams, emit) })
	return group.Wait()
}

// mergeByTime emits the earliest line of all streams until they are closed. Where targets overlap, it
// takes the lines of each origin from one of them.
func mergeByTime(ctx context.Context, streams []chan targetLine, emit func([]byte) error) error {
	type origin struct {
		node, task string
		service    swarm.ServiceID
	}
	owners, heads := make(map[origin]int), make([]*targetLine, len(streams))
	for {
		first := -1
		for i, stream := range streams {
			if heads[i] == nil {
				select {
				case line, open := <-stream:
					if !open {
						continue
					}
					heads[i] = &line
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			if first < 0 || heads[i].At.Before(heads[first].At) {
				first = i
			}
		}
		if first < 0 {
			return nil
		}
		line := heads[first]
		heads[first] = nil
		from := origin{node: line.Node, task: line.Task}
		if line.Request != nil {
			from.service = line.Request.Service
		}
		if owner, owned := owners[from]; owned && owner != line.target {
			continue
		}
		owners[from] = line.target
		if err := emit(line.data); err != nil {
			return err
		}
	}
}
