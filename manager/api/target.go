package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// selection is what a target names: "shop", "shop/web", "shop/web.2", a task's
// id, or nothing for all.
type selection struct {
	stack   swarm.StackName
	service string
	slot    int // 0 means every one
}

// parseTarget reads a target; it does not ask whether anything of that name is
// there.
func parseTarget(text string) (selection, error) {
	if text == "" {
		return selection{}, nil
	}
	stack, rest, more := strings.Cut(text, "/")
	chosen := selection{stack: swarm.StackName(stack)}
	if stack == "" || (more && rest == "") || strings.Contains(rest, "/") || len(text) > 512 {
		return selection{}, Invalid(fmt.Sprintf("invalid target %q", text),
			"use STACK, STACK/SERVICE, STACK/SERVICE.SLOT or a task ID")
	}
	if !more {
		return chosen, nil
	}

	parts := strings.Split(rest, ".")
	chosen.service = rest
	if len(parts) >= 2 {
		if slot, err := strconv.Atoi(parts[len(parts)-1]); err == nil && slot > 0 {
			chosen.service, chosen.slot = strings.Join(parts[:len(parts)-1], "."), slot
		}
	}
	return chosen, nil
}

// resolveTarget is parseTarget for a target that may be a task's ID, which keeps its stack's name after a rename.
func (s *Server) resolveTarget(text string) (selection, error) {
	chosen, err := parseTarget(text)
	if task, found := s.View().Task(swarm.TaskID(text)); found {
		chosen.stack = task.Service.Stack()
	}
	return chosen, err
}

// tasksOf lists the tasks that a target names, of any state. A name that is a
// task's id names that task alone.
func (s lookup) tasksOf(target string) ([]swarm.Task, error) {
	chosen, err := parseTarget(target)
	if err != nil {
		return nil, err
	}
	for _, tasks := range s.Tasks {
		for i := range tasks {
			if string(tasks[i].ID) == target {
				return []swarm.Task{tasks[i]}, nil
			}
		}
	}

	var found []swarm.Task
	for i := range s.Stacks {
		name := s.Stacks[i].Name
		if chosen.stack != "" && name != chosen.stack {
			continue
		}
		for _, task := range s.Tasks[name] {
			if chosen.names(task) {
				found = append(found, task)
			}
		}
	}
	if len(found) == 0 {
		return nil, s.unknownTarget(chosen, target)
	}
	return found, nil
}

func (c selection) names(task swarm.Task) bool {
	return (c.service == "" || task.Service.Name() == c.service) && (c.slot == 0 || task.Slot == c.slot)
}

// unknownTarget is nil where the target is there and merely has no tasks.
func (s lookup) unknownTarget(chosen selection, name string) error {
	if chosen.stack == "" {
		return nil
	}
	record, ok := s.Record(chosen.stack)
	if !ok {
		return s.noStack(chosen.stack)
	}
	if chosen.service == "" {
		return nil
	}

	content, _ := s.ContentOf(status.Target(record))
	if _, ok := content.Service(chosen.service); ok && chosen.slot == 0 {
		return nil
	}
	return NotFound(fmt.Sprintf("service or task %q not found", name), "run `gitswarm ps "+string(chosen.stack)+"` to list the stack's tasks")
}

func (s lookup) noStack(name swarm.StackName) error {
	var names []string
	for _, record := range s.Stacks {
		names = append(names, string(record.Name))
	}
	if len(names) == 0 {
		return NotFound(fmt.Sprintf("stack %q not found", name), "there are no stacks yet: run `gitswarm init --repo URL`, or push a directory with a Compose file")
	}
	return NotFound(fmt.Sprintf("stack %q not found", name), "available stacks: "+status.FirstFew(names)+"; run `gitswarm status -a` to list all")
}
