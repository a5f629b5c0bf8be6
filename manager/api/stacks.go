package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	none       struct{}
	stackParam struct {
		Stack string `path:"stack" maxLength:"255"`
	}
	rolloutParams struct {
		Stack string `path:"stack" maxLength:"255"`
		ID    uint64 `path:"id" doc:"ID of a rollout in the history"`
	}
	targetQuery struct {
		Target string `query:"target" maxLength:"512" doc:"STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID; empty selects all"`
	}
	statusQuery struct {
		Stack string `query:"stack" maxLength:"255" doc:"list and count only this stack, and omit the problems that only concern others"`
	}
	taskQuery struct {
		Target string `query:"target" maxLength:"512" doc:"STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID; empty selects all"`
		All    bool   `query:"all" doc:"include finished tasks"`
		Node   string `query:"node" maxLength:"255" doc:"node ID, ID prefix or hostname"`
	}
)

func (s *Server) stackRoutes(to router) {
	add(to, reading("version", "/v1/version", "Get the server version"), s.version)
	add(to, reading("status", "/v1/status", "Get an overview of the cluster, problems first"), s.status)
	add(to, reading("list-stacks", "/v1/stacks", "List stacks"), s.listStacks)
	add(to, reading("get-stack", "/v1/stacks/{stack}", "Get a stack"), s.getStack)
	add(to, reading("history", "/v1/stacks/{stack}/history", "List the changes of a stack, newest first"), s.history)
	add(to, reading("diff", "/v1/stacks/{stack}/history/{id}/diff", "Show what a rollout changed, key by key"), s.diff)
	add(to, reading("get-change", "/v1/changes/{id}", "Get a change with all of its stacks"), s.getChange)
	add(to, reading("inspect", "/v1/inspect", "Get the details of a stack, service or task"), s.inspect)
	add(to, reading("list-services", "/v1/services", "Services"), s.listServices)
	add(to, reading("list-tasks", "/v1/tasks", "Tasks"), s.listTasks)
	s.grantRoutes(to)
	add(to, reading("stats", "/v1/stats", "Get the resource usage of running tasks"), s.stats)
	s.liveRoute(to)
	s.dashboardRoutes(to)
}

func (s *Server) version(context.Context, *none) (*body[Version], error) {
	version := s.Version
	version.API = apiVersion
	return answer(version)
}

func (s *Server) status(ctx context.Context, in *statusQuery) (*body[Status], error) {
	if standing := s.standing(); standing.Membership != IsManager {
		place := standing.Place()
		return answer(Status{Now: time.Now().UTC(), Sources: []Source{}, Problems: []Problem{}, Stacks: []Stack{}, Machine: &place})
	}
	snap := s.withFreeSpace(ctx, s.sharedSnapshot(ctx, ""))
	snap.MemoryPeaks = s.memoryPeaks(ctx, snap.Nodes)
	return answer(statusOf(ctx, lookup{snap.About(swarm.StackName(in.Stack))}))
}

// statusOf builds the overview that `gitswarm status` shows.
func statusOf(ctx context.Context, snap lookup) Status {
	page := status.New(snap.Snapshot)
	if leaderless := forward.Leaderless(ctx); leaderless != nil {
		page.Leaderless, page.Managers = leaderless, leaderless.Managers
	}
	return page
}

func (s *Server) listStacks(ctx context.Context, _ *none) (*body[[]Stack], error) {
	return answer(status.New(s.snapshot(ctx).Snapshot).Stacks)
}

func (s *Server) getStack(ctx context.Context, in *stackParam) (*body[Stack], error) {
	name := swarm.StackName(in.Stack)
	snap := s.sharedSnapshot(ctx, name)
	record, ok := snap.Record(name)
	if !ok {
		return nil, snap.noStack(name)
	}
	return answer(snap.StackOf(record))
}

func (s *Server) diff(ctx context.Context, in *rolloutParams) (*body[Diff], error) {
	name := swarm.StackName(in.Stack)
	snap := s.snapshot(ctx, name)
	record, ok := snap.Record(name)
	if !ok {
		return nil, snap.noStack(name)
	}
	diff, ok := status.DiffOf(snap.Snapshot, record, in.ID)
	switch {
	case ok:
	case in.ID == 0:
		diff = Diff{Missing: "the change started no rollout", Parts: []status.ChangedPart{}}
	case in.ID <= record.Rollout.ID:
		diff = Diff{Missing: "the revision is no longer stored", Parts: []status.ChangedPart{}}
	default:
		return nil, NotFound(fmt.Sprintf("stack %s has no rollout %d", name, in.ID), fmt.Sprintf("run `gitswarm stack history %s` to list the retained rollouts", name))
	}
	return answer(diff)
}

func (s *Server) listServices(ctx context.Context, in *targetQuery) (*body[[]Service], error) {
	snap, err := s.snapshotOf(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	sel, _ := parseTarget(in.Target)
	services := []Service{}
	for _, record := range snap.Stacks {
		if sel.stack != "" && record.Name != sel.stack {
			continue
		}
		for _, service := range snap.StackOf(record).Services {
			if sel.service == "" || swarm.ServiceID(service.ID).Name() == sel.service {
				services = append(services, service)
			}
		}
	}
	if len(services) == 0 {
		if err := snap.unknownTarget(sel, in.Target); err != nil {
			return nil, err
		}
	}
	return answer(services)
}

func (s *Server) listTasks(ctx context.Context, in *taskQuery) (*body[[]Task], error) {
	sel, err := s.resolveTarget(in.Target)
	if err != nil {
		return nil, err
	}
	snap := s.sharedSnapshot(ctx, sel.stack)
	tasks, err := snap.tasksOf(in.Target)
	if err != nil {
		return nil, err
	}

	var node swarm.Node
	if in.Node != "" {
		if node, err = nodeNamed(snap.Nodes, in.Node); err != nil {
			return nil, err
		}
	}
	views := snap.TasksOf(slices.DeleteFunc(tasks, func(task swarm.Task) bool {
		return in.Node != "" && task.Node != node.ID || !in.All && !task.Status.State.Live() && !snap.LastByClock(task)
	}))
	slices.SortStableFunc(views, func(a, b Task) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot),
			cmp.Compare(a.Hostname, b.Hostname), b.Created.Compare(a.Created))
	})
	return answer(views)
}

func (s *Server) stats(ctx context.Context, in *targetQuery) (*body[[]Usage], error) {
	snap, err := s.snapshotOf(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	tasks, err := snap.tasksOf(in.Target)
	if err != nil {
		return nil, err
	}
	nodes := map[swarm.TaskID]swarm.NodeID{}
	var running []swarm.TaskID
	for _, task := range tasks {
		if task.Status.State.Running() {
			running = append(running, task.ID)
			nodes[task.ID] = task.Node
		}
	}

	views := []Usage{}
	if len(running) == 0 {
		return answer(views)
	}
	usages, err := s.Streams.Stats(ctx, running)
	if err != nil {
		return nil, Fail(http.StatusBadGateway, err.Error(), "run `gitswarm node ls` to see which nodes are reachable")
	}
	for _, u := range usages {
		views = append(views, Usage{
			Task: string(u.Task), Node: snap.Hostname(nodes[u.Task]), At: u.At, CPUSeconds: u.CPU.Seconds(),
			Memory: u.Memory, MemoryLimit: u.MemoryLimit, Pids: u.Pids, Received: u.Received, Sent: u.Sent, Read: u.Read, Written: u.Written,
		})
	}
	slices.SortFunc(views, func(a, b Usage) int { return cmp.Compare(a.Task, b.Task) })
	return answer(views)
}
