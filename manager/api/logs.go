package api

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/logline"
	"github.com/gitswarm/gitswarm/manager/internal/logsearch"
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
	Tail     int       `query:"tail" minimum:"-1" default:"-1" doc:"number of most recent lines per replica, over all its tasks; -1 means all"`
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
		tail := logsearch.NewTail(query.Tail, func(line swarm.LogLine) error { return emit(formatLine(line)) })
		redacted := s.logRedaction(ctx)
		lines := logline.NewJoiner(func(line swarm.LogLine) error {
			line, err := redacted(line) // before the filter, or a search could confirm a guess
			if err != nil {
				return err
			}
			return filter(func(any) error { return tail.Take(line) }, formatLine(line))
		})
		caughtUp := tail.Flush
		if !query.Follow {
			caughtUp = func() error { return cmp.Or(lines.End(), tail.Flush()) }
		}
		err := s.streamLogs(ctx, query, search, emit, logsearch.Output{Line: lines.Take, CaughtUp: caughtUp})
		if err == nil && query.Follow {
			err = lines.End()
		}
		return err
	}, nil
}

// streamLogs runs a search, and follows it if the query says so. Lines go to out, and notices to emit.
func (s *Server) streamLogs(ctx context.Context, query logQuery, search logsearch.Search, emit emitter, out logsearch.Output) error {
	out.Notice = func(notice logsearch.Notice) error {
		text := status.HostNames(s.View().Nodes()).Replace(notice.Text)
		return emit(LogLine{Notice: notice.Code, Node: string(notice.Node), Task: string(notice.Task), Stderr: true, Text: text})
	}
	if !query.Follow {
		notices, err := search.Run(ctx, s.Streams, out.Line)
		if err == nil {
			err = out.CaughtUp()
		}
		for _, notice := range notices {
			err = cmp.Or(err, out.Notice(notice))
		}
		if err == nil && search.ReachedNoTask(notices) {
			return failure.Unavailable("no node with the selected tasks can be read", "run `gitswarm node ls` to check the nodes")
		}
		return err
	}
	changes := s.Changes()
	defer changes.Close()
	return search.Follow(ctx, s.Streams, func() logsearch.State {
		state := logsearch.State{Changed: changes.Next()}
		if !query.Access {
			tasks, exist := s.followedTasks(ctx, query)
			state.Tasks, state.Gone = tasks, !exist
		}
		state.Nodes = s.View().Nodes() // after the tasks, so that a task's node is missing only if it was removed
		return state
	}, out)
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
	out := LogLine{Task: string(line.Task), At: line.At, Stderr: line.Stderr, Text: string(line.Text), Partial: line.Part}
	if !utf8.Valid(line.Text) { // JSON cannot carry it as text
		out.Text, out.Raw = strings.ToValidUTF8(out.Text, "\uFFFD"), line.Text
	}
	return out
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
