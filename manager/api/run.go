package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// Runs starts one-off tasks.
type Runs interface {
	StartRun(ctx context.Context, order RunOrder, by string) (swarm.TaskID, error)
	// EndRun stops an attached task if it is still running and removes it.
	EndRun(swarm.TaskID)
}

// runRoutes registers the two routes that run one-off tasks. The attached route upgrades the
// connection, as exec does. The detached route responds as soon as the task is created.
func (s *Server) runRoutes(to router) {
	add(to, acting("start-run", "/v1/runs", "Start a detached one-off task of a service"), s.startRun)
	s.upgradeRoute(to, huma.Operation{
		OperationID: "run", Path: "/v1/run", Summary: "Run a one-off task of a service and attach to it",
		Description: "Like /v1/exec, but in a new container, which stops when the connection closes.",
	}, RunRequest{}, s.run)
}

func (s *Server) startRun(ctx context.Context, in *struct{ Body RunRequest }) (*body[RunStarted], error) {
	order, err := s.runOrder(ctx, in.Body)
	if err != nil {
		return nil, err
	}
	order.Timeout = time.Duration(in.Body.Seconds) * time.Second
	order.Once.Env = map[string]string{}
	for _, entry := range in.Body.Env {
		name, value, _ := strings.Cut(entry, "=")
		order.Once.Env[name] = value
	}
	if _, err := s.previews().WakePreview(ctx, order.Service.Stack(), access.By(ctx)); err != nil {
		return nil, err
	}
	id, err := s.Runs.StartRun(ctx, order, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(RunStarted{ID: string(id)})
}

func (s *Server) runOrder(ctx context.Context, in RunRequest) (RunOrder, error) {
	sel, err := parseTarget(in.Service)
	if err != nil {
		return RunOrder{}, err
	}
	if sel.service == "" || sel.slot != 0 {
		return RunOrder{}, Invalid(fmt.Sprintf("%q is not a service", in.Service), "use STACK/SERVICE without a slot: a one-off task is not a replica")
	}
	for _, entry := range in.Env {
		if name, _, found := strings.Cut(entry, "="); !found || name == "" {
			return RunOrder{}, Invalid(fmt.Sprintf("invalid environment variable %q", entry), "use NAME=VALUE")
		}
	}
	return RunOrder{
		Service: swarm.NewServiceID(sel.stack, sel.service),
		Once:    swarm.Once{Entrypoint: in.Entrypoint, Command: in.Args},
		User:    in.User, WorkingDir: in.WorkingDir,
	}, s.checkStackScope(ctx, sel.stack)
}

func (s *Server) run(w http.ResponseWriter, r *http.Request) {
	var in RunRequest
	if err := readUpgrade(w, r, &in); err != nil {
		failure.Refuse(w, err)
		return
	}
	order, err := s.runOrder(r.Context(), in)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	order.Attached, order.Once.Waits = true, true
	if _, err := s.previews().WakePreview(r.Context(), order.Service.Stack(), access.By(r.Context())); err != nil {
		failure.Refuse(w, s.Explain(err))
		return
	}
	task, err := s.Runs.StartRun(r.Context(), order, access.By(r.Context()))
	if err != nil {
		failure.Refuse(w, s.Explain(err))
		return
	}
	defer s.Runs.EndRun(task)
	if err := s.awaitRun(r.Context(), task); err != nil {
		failure.Refuse(w, err)
		return
	}
	s.talk(w, r, swarm.ExecRequest{
		Task: task, Program: true, Env: in.Env, TTY: in.TTY, Stdin: in.Stdin, Rows: in.Rows, Cols: in.Cols,
	})
}

// awaitRun blocks until the task's container is running or has failed to start.
func (s *Server) awaitRun(ctx context.Context, id swarm.TaskID) error {
	changes := s.Changes()
	defer changes.Close()
	for {
		changed := changes.Next()
		task, exists := s.View().Task(id)
		switch {
		case exists && task.Status.State.Running():
			return nil
		case !exists:
			return Conflict(fmt.Sprintf("%s was removed before it started", id), "run `gitswarm events` to see why")
		case s.nodeIsDown(task.Node):
			return Conflict(fmt.Sprintf("%s did not start: its node is down", id), "gitswarm node ls")
		case !task.Status.State.Live():
			return Conflict(fmt.Sprintf("%s did not start: %s", id, task.Status.Message), "run `gitswarm inspect "+string(task.Service)+"` to see its configuration")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

func (s *Server) nodeIsDown(id swarm.NodeID) bool {
	return slices.ContainsFunc(s.View().Nodes(), func(node swarm.Node) bool { return node.ID == id && node.State == swarm.NodeDown })
}
