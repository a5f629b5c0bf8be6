package api

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type inspectQuery struct {
	Target   string `query:"target" required:"true" minLength:"1" maxLength:"512" doc:"STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID"`
	Revision string `query:"revision" maxLength:"255" doc:"revision to show; defaults to the running revision"`
}

func (s *Server) inspect(ctx context.Context, in *inspectQuery) (*body[Inspection], error) {
	shot, err := s.snapshotOf(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	tasks, err := shot.tasksOf(in.Target)
	if err != nil {
		return nil, err
	}
	chosen, _ := s.resolveTarget(in.Target)
	record, ok := shot.Record(chosen.stack)
	if !ok {
		return nil, shot.noStack(chosen.stack)
	}
	content, err := s.contentAt(ctx, record, in.Revision)
	if err != nil {
		return nil, err
	}

	var found Inspection
	switch {
	case len(tasks) == 1 && string(tasks[0].ID) == in.Target:
		found = status.InspectTask(tasks[0])
	case chosen.service != "":
		found = shot.InspectService(record, content, chosen.service)
	default:
		found = shot.InspectStack(record, content)
	}
	found.Tasks = shot.TasksOf(tasks)
	return answer(found)
}

// contentAt reads the stack as a revision rendered it; nil means that nothing
// was accepted yet.
func (s *Server) contentAt(ctx context.Context, record swarm.StackRecord, revision string) (*swarm.Stack, error) {
	rendered := status.Target(record)
	if revision != "" {
		found, ok := status.FindRevision(record, revision)
		if !ok {
			return nil, noRevision(record.Name, revision)
		}
		rendered = found
	}
	if rendered.Content == "" {
		return nil, nil
	}
	return s.contents.load(ctx, rendered.Content)
}

func noRevision(stack swarm.StackName, revision string) error {
	return NotFound(fmt.Sprintf("stack %s has no revision %q", stack, revision), fmt.Sprintf("run `gitswarm stack history %s` to list the retained revisions", stack))
}
