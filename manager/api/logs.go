package api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/logline"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type logQuery struct {
	Target   string    `query:"target" maxLength:"8192" doc:"STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID, or several separated by commas; empty selects all"`
	Revision string    `query:"revision" maxLength:"255" doc:"only tasks created by this revision"`
	Follow   bool      `query:"follow" doc:"keep streaming new lines, including those of new tasks"`
	Since    time.Time `query:"since" doc:"RFC 3339"`
	Until    time.Time `query:"until" doc:"RFC 3339, inclusive; not with follow"`
	Grep     string    `query:"grep" maxLength:"1024" doc:"only lines that match this RE2 regular expression"`
	Tail     int       `query:"tail" minimum:"-1" default:"-1" doc:"number of most recent lines per task; -1 means all. Removed tasks only fill up their replica's lines to this number"`
	Access   bool      `query:"access" doc:"return the HTTP access log instead of task output"`
	Build    bool      `query:"build" doc:"return build output instead of task output; its lines have no timestamps"`
}

func (s *Server) logs(ctx context.Context, in *logQuery) (func(context.Context, emitter) error, error) {
	query := *in
	if query.Build {
		return s.buildLogs(ctx, query)
	}
	filter, err := query.filter()
	if err != nil {
		return nil, err
	}
	if query.Access {
		return s.accessLog(ctx, query, filter)
	}
	search, err := s.logSearch(ctx, query)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, emit emitter) error {
		lines := logline.NewJoiner(func(line swarm.LogLine) error { return filter(emit, formatLine(line)) })
		if query.Follow && query.Tail == 0 {
			return errors.Join(s.followLogs(ctx, query, nil, lines.Take), lines.End())
		}
		last := make(map[swarm.TaskID]time.Time)
		result, err := search.Run(ctx, s.Streams, func(line swarm.LogLine) error {
			last[line.Task] = line.At
			return lines.Take(line)
		})
		for _, notice := range result.Notices {
			text := status.HostNames(search.Nodes).Replace(notice.Text)
			err = cmp.Or(err, emit(LogLine{Notice: notice.Code, Node: string(notice.Node), Stderr: true, Text: text}))
		}
		switch {
		case err != nil:
		case query.Follow:
			err = s.followLogs(ctx, query, last, lines.Take)
		case result.Failed != nil:
			err = withDownNodeRemedy(s.withHostnames(result.Failed), search.Tasks, search.Nodes)
		}
		return errors.Join(err, lines.End())
	}, nil
}

// withDownNodeRemedy replaces the default advice to read the daemon log if a node of the tasks is down,
// because that log says nothing about it.
func withDownNodeRemedy(err error, tasks []swarm.Task, nodes []swarm.Node) error {
	for _, node := range nodes {
		if node.State == swarm.NodeDown && slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Node == node.ID }) {
			name := cmp.Or(node.Description.Hostname, string(node.ID))
			return failure.New(http.StatusInternalServerError, err.Error(), name+" is down; its logs are unavailable until it returns")
		}
	}
	return err
}

// followLogs follows the tasks that are there and, as they come, their successors. last has the time
// of the last line that was already sent of a task. One goroutine follows each batch of tasks that came
// together.
func (s *Server) followLogs(ctx context.Context, query logQuery, last map[swarm.TaskID]time.Time, emit func(swarm.LogLine) error) error {
	group, ctx := errgroup.WithContext(ctx)
	send := serial(skipSent(last, emit))
	changes := s.Changes()
	defer changes.Close()

	followed := map[swarm.TaskID]bool{}
	tail := query.Tail
	if tail > 0 && query.Grep != "" { // while it follows, a node counts lines that do not match too
		tail = -1
	}
	for {
		changed := changes.Next()
		tasks, exist := s.followedTasks(ctx, query)
		if !exist {
			break // what was asked for is gone; those that are followed end by themselves
		}
		batch := swarm.LogQuery{Follow: true, Since: query.Since, Tail: tail, Grep: query.Grep, After: map[swarm.TaskID]time.Time{}}
		for _, task := range tasks {
			if followed[task.ID] {
				continue
			}
			followed[task.ID], batch.Tasks = true, append(batch.Tasks, task.ID)
			if sent, ok := last[task.ID]; ok {
				batch.After[task.ID] = sent
			}
		}
		if len(batch.Tasks) > 0 {
			group.Go(func() error { return s.Streams.Logs(ctx, batch, send) })
		}
		tail = -1
		if waitForChange(ctx, changed, 0) != nil {
			break
		}
	}
	return s.withHostnames(group.Wait())
}

// skipSent passes on the lines of each task that come after its last sent one. Nodes start with that line,
// and older nodes, which ignore LogQuery.After, before it. From there on, an earlier time only means that the
// node's clock was set back.
func skipSent(last map[swarm.TaskID]time.Time, emit func(swarm.LogLine) error) func(swarm.LogLine) error {
	pending, reached := maps.Clone(last), make(map[swarm.TaskID]bool)
	return func(line swarm.LogLine) error {
		if sent, ok := pending[line.Task]; ok {
			if line.At.Equal(sent) || line.At.Before(sent) && !reached[line.Task] {
				reached[line.Task] = line.At.Equal(sent)
				return nil
			}
			delete(pending, line.Task)
		}
		return emit(line)
	}
}

// followedTasks lists the tasks of a query's targets, and reports whether any of those still exists.
func (s *Server) followedTasks(ctx context.Context, query logQuery) (all []swarm.Task, exist bool) {
	for _, target := range query.targets() {
		shot, _ := s.snapshotOf(ctx, target) // logSearch has validated the target
		tasks, err := shot.loggedTasks(target, query.Revision)
		all, exist = append(all, tasks...), exist || err == nil
	}
	return all, exist
}

// formatLine converts a line to what clients read.
func formatLine(line swarm.LogLine) LogLine {
	return LogLine{Task: string(line.Task), At: line.At, Stderr: line.Stderr, Text: strings.ToValidUTF8(string(line.Text), "\uFFFD")}
}

// serial lets several goroutines use one emit.
func serial(emit func(swarm.LogLine) error) func(swarm.LogLine) error {
	var mu sync.Mutex
	return func(line swarm.LogLine) error {
		mu.Lock()
		defer mu.Unlock()
		return emit(line)
	}
}
