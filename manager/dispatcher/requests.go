package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// Logs calls emit for each log line, merging the tasks' logs by timestamp. It returns when the logs
// end, emit fails or ctx is done. If some nodes fail, Logs emits the other nodes' lines before it
// returns the errors.
func (s *streams) Logs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	if query.Node != "" {
		return s.logsOf(ctx, query.Node, query, emit)
	}
	byNode, err := s.byNode(query.Tasks)
	var (
		sources []wire.Lines
		errs    = []error{err}
	)
	if len(query.Access) > 0 {
		sources = s.accessLogs(query)
	}
	for _, node := range byNode {
		part := query
		part.Tasks = node.tasks
		sources = append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			return s.logsOf(ctx, node.id, part, emit)
		})
	}
	err = wire.MergeLines(ctx, sources, query.Follow, func(line swarm.LogLine, err error) error {
		if err != nil {
			errs = append(errs, err)
			return nil
		}
		return emit(line)
	})
	return errors.Join(append(errs, err)...)
}

// accessLogs returns one source of HTTP access log lines per node.
func (s *streams) accessLogs(query swarm.LogQuery) (sources []wire.Lines) {
	query.Tasks = nil
	for _, node := range s.store.View().Nodes() {
		sources = append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			return s.logsOf(ctx, node.ID, query, func(line swarm.LogLine) error {
				line.Node = node.ID
				return emit(line)
			})
		})
	}
	return sources
}

func (s *streams) logsOf(ctx context.Context, node swarm.NodeID, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	a, err := s.open(ctx, node, wire.Open{Logs: &query}, 0)
	if err != nil {
		return fmt.Errorf("read logs: %w", err)
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	for {
		m, err := a.recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read logs: %w", err)
		}
		for _, line := range m.Lines {
			if err := emit(line); err != nil {
				return err
			}
		}
	}
}

// Exec is a process running in a task. Send and Recv may be called concurrently.
type Exec struct {
	attached *attached
}

// Exec starts a process in a running task. The process runs until it exits, ctx is done or Close is
// called.
func (s *streams) Exec(ctx context.Context, request swarm.ExecRequest) (*Exec, error) {
	task, known := s.store.View().Task(request.Task)
	if syncs := request.Copy != nil && request.Copy.Sync; !known || !task.Status.State.Running() && !syncs {
		return nil, fmt.Errorf(errtext.Exec+"task %q: the task is not running; run `gitswarm ps` to list tasks", request.Task)
	}
	a, err := s.open(ctx, task.Node, wire.Open{Exec: &request}, 0)
	if err != nil {
		return nil, fmt.Errorf(errtext.Exec+"task %q: %w", request.Task, err)
	}
	context.AfterFunc(ctx, a.close)
	return &Exec{attached: a}, nil
}

// Send sends a frame to the process.
func (e *Exec) Send(frame swarm.ExecFrame) error {
	return e.attached.stream.Send(&wire.DownFrame{Exec: &frame})
}

// Recv returns the process's next frame. After the frame with Exit set, it returns io.EOF.
func (e *Exec) Recv() (swarm.ExecFrame, error) {
	for {
		m, err := e.attached.recv()
		if err != nil {
			return swarm.ExecFrame{}, err
		}
		if m.Exec != nil {
			return *m.Exec, nil
		}
	}
}

// Close terminates the process if it is still running.
func (e *Exec) Close() error {
	e.attached.close()
	return nil
}

// Stats returns the resource usage of running tasks, sorted by task. If some nodes fail, it returns
// partial results along with their errors.
func (s *streams) Stats(ctx context.Context, tasks []swarm.TaskID) ([]swarm.Usage, error) {
	byNode, err := s.byNode(tasks)
	var (
		mu    sync.Mutex
		usage []swarm.Usage
		errs  = []error{err}
		group errgroup.Group
	)
	for _, node := range byNode {
		group.Go(func() error {
			part, err := callNode(ctx, s, node.id, wire.StatsRPC, node.tasks)
			if err != nil {
				err = fmt.Errorf("read usage: %w", err)
			}
			mu.Lock()
			defer mu.Unlock()
			usage, errs = append(usage, part...), append(errs, err)
			return nil
		})
	}
	_ = group.Wait()
	slices.SortFunc(usage, func(a, b swarm.Usage) int { return strings.Compare(string(a.Task), string(b.Task)) })
	return usage, errors.Join(errs...)
}

// Trace runs a network connectivity trace from a task, on the task's node.
func (s *streams) Trace(ctx context.Context, request swarm.TraceRequest) (swarm.Trace, error) {
	task, known := s.store.View().Task(request.Task)
	if !known || task.Node == "" {
		return swarm.Trace{}, fmt.Errorf("trace from task %q: the task is not assigned to a node; run `gitswarm ps` to list tasks", request.Task)
	}
	trace, err := callNode(ctx, s, task.Node, wire.TraceRPC, &request)
	if err != nil {
		return swarm.Trace{}, fmt.Errorf("trace from task %q: %w", request.Task, err)
	}
	return *trace, nil
}

// FarEnds returns a node's WireGuard peers.
func (s *streams) FarEnds(ctx context.Context, node swarm.NodeID) ([]swarm.WireGuardPeer, error) {
	peers, err := callNode(ctx, s, node, wire.FarEndsRPC, true)
	if err != nil {
		return nil, fmt.Errorf("list peers: %w", err)
	}
	return peers, nil
}

// nodeTasks is a set of tasks on one node.
type nodeTasks struct {
	id    swarm.NodeID
	tasks []swarm.TaskID
}

// byNode groups tasks by node, skipping tasks that were never scheduled. Unknown tasks are reported
// in the error, and the others are still returned.
func (s *streams) byNode(ids []swarm.TaskID) ([]nodeTasks, error) {
	view := s.store.View()
	var (
		nodes   []nodeTasks
		unknown []error
	)
	for _, id := range ids {
		task, known := view.Task(id)
		if !known {
			unknown = append(unknown, fmt.Errorf("task %q not found; run `gitswarm ps -a` to list tasks", id))
			continue
		}
		at := slices.IndexFunc(nodes, func(n nodeTasks) bool { return n.id == task.Node })
		switch {
		case task.Node == "":
		case at < 0:
			nodes = append(nodes, nodeTasks{id: task.Node, tasks: []swarm.TaskID{id}})
		default:
			nodes[at].tasks = append(nodes[at].tasks, id)
		}
	}
	return nodes, errors.Join(unknown...)
}
