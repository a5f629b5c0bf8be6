package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/logline"
	"github.com/gitswarm/gitswarm/swarm"
)

type logQuery struct {
	Target   string    `query:"target" maxLength:"512" doc:"STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID; empty selects all"`
	Revision string    `query:"revision" maxLength:"255" doc:"only tasks created by this revision"`
	Follow   bool      `query:"follow" doc:"keep streaming new lines, including those of new tasks"`
	Since    time.Time `query:"since" doc:"RFC 3339"`
	Tail     int       `query:"tail" minimum:"-1" default:"-1" doc:"number of most recent lines per task; -1 means all"`
	Access   bool      `query:"access" doc:"return the HTTP access log instead of task output"`
	Build    bool      `query:"build" doc:"return build output instead of task output; its lines have no timestamps"`
}

func (s *Server) logs(ctx context.Context, in *logQuery) (func(context.Context, emitter) error, error) {
	query := *in
	if query.Build {
		return s.buildLogs(ctx, query)
	}
	if query.Access {
		return s.accessLog(ctx, query)
	}
	tasks, err := s.loggedTasks(ctx, query)
	if err != nil {
		return nil, err
	}
	if len(tasks) == 0 && query.Revision != "" && !query.Follow {
		return nil, NotFound(fmt.Sprintf("%s has no remaining tasks from revision %s", query.Target, query.Revision),
			"run `gitswarm ps --all "+query.Target+"` to list the retained tasks")
	}
	return func(ctx context.Context, emit emitter) error {
		if !query.Follow {
			if len(tasks) == 0 {
				return nil
			}
			lines := logline.NewJoiner(emitLine(emit))
			err := s.Streams.Logs(ctx, swarm.LogQuery{Tasks: tasks, Since: query.Since, Tail: query.Tail}, lines.Take)
			return errors.Join(s.explainLogError(ctx, query, err), lines.End())
		}
		return s.followLogs(ctx, query, emit)
	}, nil
}

// explainLogError replaces the default advice to read the daemon log if a node of the requested
// tasks is down, because that log says nothing about it.
func (s *Server) explainLogError(ctx context.Context, query logQuery, err error) error {
	if err == nil {
		return nil
	}
	err = s.withHostnames(err)
	shot, shotErr := s.snapshotOf(ctx, query.Target)
	if shotErr != nil {
		return err
	}
	tasks, _ := shot.tasksOf(query.Target) // without tasks, the default advice applies
	return withDownNodeRemedy(err, tasks, s.View().Nodes())
}

func withDownNodeRemedy(err error, tasks []swarm.Task, nodes []swarm.Node) error {
	for _, node := range nodes {
		if node.State == swarm.NodeDown && slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Node == node.ID }) {
			name := cmp.Or(node.Description.Hostname, string(node.ID))
			return failure.New(http.StatusInternalServerError, err.Error(), name+" is down; its logs are unavailable until it returns")
		}
	}
	return err
}

// loggedTasks lists the tasks whose lines are asked for: all that reached a
// node, ended ones included.
func (s *Server) loggedTasks(ctx context.Context, query logQuery) ([]swarm.TaskID, error) {
	shot, err := s.snapshotOf(ctx, query.Target)
	if err != nil {
		return nil, err
	}
	tasks, err := shot.tasksOf(query.Target)
	if err != nil {
		return nil, err
	}
	var ids []swarm.TaskID
	for _, task := range tasks {
		ofRevision := query.Revision == "" || Matches(task.Revision, query.Revision)
		if ofRevision && task.Node != "" && task.Status.State >= swarm.TaskStarting {
			ids = append(ids, task.ID)
		}
	}
	return ids, nil
}

// followLogs follows the tasks that are there and, as they come, their
// successors. One goroutine follows each batch of tasks that came together.
func (s *Server) followLogs(ctx context.Context, query logQuery, emit emitter) error {
	group, ctx := errgroup.WithContext(ctx)
	lines := logline.NewJoiner(emitLine(emit))
	send := serial(lines.Take)
	changes := s.Changes()
	defer changes.Close()

	followed := map[swarm.TaskID]bool{}
	tail := query.Tail
	for {
		changed := changes.Next()
		tasks, err := s.loggedTasks(ctx, query)
		if err != nil {
			break // what was asked for is gone; those that are followed end by themselves
		}
		batch := swarm.LogQuery{Follow: true, Since: query.Since, Tail: tail}
		for _, id := range tasks {
			if !followed[id] {
				followed[id] = true
				batch.Tasks = append(batch.Tasks, id)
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
	err := group.Wait()
	return errors.Join(s.withHostnames(err), lines.End())
}

// emitLine emits lines as clients read them.
func emitLine(emit emitter) func(swarm.LogLine) error {
	return func(line swarm.LogLine) error {
		return emit(LogLine{
			Task: string(line.Task), At: line.At, Stderr: line.Stderr, Text: strings.ToValidUTF8(string(line.Text), "\uFFFD"),
		})
	}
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
