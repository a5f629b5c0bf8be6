package nodeagent

import (
	"bytes"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/logstore"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxBatch      = 256       // lines of one frame
	maxBatchBytes = 256 << 10 // text of one frame
	maxLine       = 16 << 10  // bytes of one line
)

// LogArchive has the logs of containers, including removed ones. It is implemented by runtime.Runtime.
type LogArchive interface {
	SearchLogs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error
	RelabelLog(task swarm.AssignedTask)
}

// serveLogs sends the lines that a query asks for in the order of their times,
// as many in a frame as there are at the moment.
func (a *Agent) serveLogs(ctx context.Context, up wire.Attached, query swarm.LogQuery) error {
	group, ctx := errgroup.WithContext(ctx)
	lines := make(chan swarm.LogLine, maxBatch)
	group.Go(func() error {
		defer close(lines)
		return wire.MergeLines(ctx, a.logSources(query), query.Follow, func(line swarm.LogLine, err error) error {
			if err != nil {
				return err
			}
			select {
			case lines <- line:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	group.Go(func() error {
		for line := range lines {
			if err := up.Send(&wire.UpFrame{Lines: batch(line, lines)}); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

// logSources returns the logs to merge for a query.
func (a *Agent) logSources(query swarm.LogQuery) (sources []wire.Lines) {
	if requests := a.config.Requests; requests != nil && len(query.Access) > 0 {
		sources = append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			return requests.Read(ctx, query, emit)
		})
	}
	if a.config.Logs != nil && !query.Follow && len(query.Tasks)+len(query.Stacks) > 0 {
		return append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			return a.config.Logs.SearchLogs(ctx, query, copyText(emit))
		})
	}
	for _, task := range query.Tasks {
		query := query
		if last, ok := query.After[task]; ok {
			query.Since, query.Tail = last, -1 // the manager skips the lines that it has
		}
		sources = append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			return a.readLog(ctx, task, query, copyText(emit))
		})
	}
	return sources
}

// readLog reads the log of a task's container. If there is none, it reads the archive: the container may
// have been removed while the manager could not reach the node.
func (a *Agent) readLog(ctx context.Context, task swarm.TaskID, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	filter, err := logstore.Grep(query.Grep, emit)
	if err != nil {
		return err
	}
	found := false
	err = a.config.Runtime.Logs(ctx, task, query, func(line swarm.LogLine) error {
		found = true
		return filter(line)
	})
	if err != nil || found || a.config.Logs == nil || ctx.Err() != nil {
		return err
	}
	return a.config.Logs.SearchLogs(ctx, swarm.LogQuery{Tasks: []swarm.TaskID{task}, Since: query.Since, Tail: query.Tail, Grep: query.Grep}, emit)
}

// copyText passes on lines whose text is valid only during the call.
func copyText(emit func(swarm.LogLine) error) func(swarm.LogLine) error {
	return func(line swarm.LogLine) error {
		line.Text = bytes.Clone(line.Text[:min(len(line.Text), maxLine)])
		return emit(line)
	}
}

// batch takes the lines that are ready.
func batch(first swarm.LogLine, lines <-chan swarm.LogLine) []swarm.LogLine {
	out, size := []swarm.LogLine{first}, len(first.Text)
	for len(out) < maxBatch && size < maxBatchBytes {
		select {
		case line, ok := <-lines:
			if !ok {
				return out
			}
			out, size = append(out, line), size+len(line.Text)
		default:
			return out
		}
	}
	return out
}
