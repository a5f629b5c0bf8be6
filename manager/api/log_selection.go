package api

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/logsearch"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxLogTargets = 64

func (q logQuery) targets() []string { return strings.Split(q.Target, ",") }

// filter validates a query, and returns a function that passes on the lines that match its until and grep.
func (q logQuery) filter() (func(emitter, LogLine) error, error) {
	pattern, err := regexp.Compile(q.Grep)
	switch targets := q.targets(); {
	case err != nil:
		return nil, Invalid(fmt.Sprintf("invalid search: %v", err), `use a regular expression, and put \ before punctuation to search for it`)
	case len(targets) > maxLogTargets || len(targets) > 1 && slices.Contains(targets, ""):
		return nil, Invalid("invalid list of targets", fmt.Sprintf("name up to %d, separated by commas", maxLogTargets))
	case !q.Until.IsZero() && q.Follow:
		return nil, Invalid("a log cannot be followed until a given time", "omit follow or until")
	case !q.Until.IsZero() && q.Until.Before(q.Since):
		return nil, Invalid("the time range ends before it starts", "swap since and until")
	}
	return func(emit emitter, line LogLine) error {
		if !q.Until.IsZero() && line.At.After(q.Until) || q.Grep != "" && !pattern.Match(line.Bytes()) {
			return nil
		}
		return emit(line)
	}, nil
}

// loggedTasks lists the tasks of a target whose lines are asked for: all that reached a node, ended ones
// included.
func (s lookup) loggedTasks(target, revision string) ([]swarm.Task, error) {
	tasks, err := s.tasksOf(target)
	return slices.DeleteFunc(tasks, func(task swarm.Task) bool {
		return revision != "" && !Matches(task.Revision, revision) || task.Node == "" || task.Status.State < swarm.TaskStarting
	}), err
}

// logSearch finds the logs that a query asks for and that the caller may read. A target that is not in
// the cluster state is valid as long as a node has logs of it. To follow, one target must still exist.
func (s *Server) logSearch(ctx context.Context, query logQuery) (search logsearch.Search, err error) {
	search.Query = swarm.LogQuery{Since: query.Since, Until: query.Until, Tail: query.Tail, Grep: query.Grep}
	if query.Revision != "" {
		search.Query.Revision = status.RevisionPrefix(query.Revision)
	}
	seen, onlyTasks := make(map[swarm.TaskID]bool), true
	var removed []error
	for _, target := range query.targets() {
		shot, err := s.snapshotOf(ctx, target)
		if err != nil {
			return search, err
		}
		selectors := shot.logSelectors(access.CallerOf(ctx), target)
		if query.Revision != "" && !status.LeastDigits(query.Revision) {
			selectors = nil
		}
		tasks, err := shot.loggedTasks(target, query.Revision)
		if err == nil && len(tasks) == 0 && query.Revision != "" && !query.Follow {
			err = NotFound(fmt.Sprintf("%s has no logs from revision %s", target, query.Revision),
				"run `gitswarm stack history STACK` to list the revisions")
		}
		if err != nil {
			known := query.Revision == "" && shot.failedRollout(target)
			if removed = append(removed, err); !known && !s.hasLogs(ctx, selectors, search.Query.Revision) {
				return search, err
			}
		}
		for _, task := range tasks {
			if !seen[task.ID] {
				seen[task.ID], search.Tasks = true, append(search.Tasks, task)
			}
		}
		search.Query.Stacks = append(search.Query.Stacks, selectors...)
		onlyTasks = onlyTasks && seen[swarm.TaskID(target)]
	}
	if query.Follow && len(removed) == len(query.targets()) {
		return search, removed[0]
	}
	search.Nodes = slices.DeleteFunc(slices.Clone(s.View().Nodes()), func(node swarm.Node) bool {
		return onlyTasks && !slices.ContainsFunc(search.Tasks, func(task swarm.Task) bool { return task.Node == node.ID })
	})
	return search, nil
}

// failedRollout reports whether a target is the service that failed its stack's last rollout. Status
// refers to its logs, even if the rollback has removed it and it wrote nothing.
func (s lookup) failedRollout(target string) bool {
	chosen, _ := parseTarget(target)
	record, _ := s.Record(chosen.stack)
	replica := record.Rollout.FailedBy // "web.1" or "web@NODE"
	end := strings.LastIndexAny(replica, ".@")
	return end > 0 && replica[:end] == chosen.service
}

// logSelectors describes the logs of a valid target, including those of a service's former names. Those
// of a removed stack are limited to the caller's sources, and an existing stack does not inherit the logs
// of another source's stack.
func (s lookup) logSelectors(caller access.Caller, target string) (selectors []swarm.LogSelector) {
	chosen, _ := parseTarget(target)
	selector := swarm.LogSelector{Stack: chosen.stack, Service: chosen.service, Slot: chosen.slot, Task: swarm.TaskID(target)}
	for _, record := range s.Stacks {
		if chosen.stack == "" || record.Name == chosen.stack {
			owner := record.LogOwner()
			selector.Key, selector.Stack, selector.Sources = owner.Key, record.Name, []swarm.SourceID{owner.Source}
			content, _ := s.ContentOf(status.Target(record))
			for _, selector.Service = range logsearch.Names(chosen.service, record.ServiceRenames, content) {
				selectors = append(selectors, selector)
			}
		}
	}
	if len(selectors) > 0 || chosen.stack == "" {
		return selectors
	}
	selector.AnySource = caller.Source == ""
	for _, source := range s.Sources {
		selector.Sources = append(selector.Sources, source.ID)
	}
	return []swarm.LogSelector{selector}
}

// hasLogs reports whether a node that responds has a line of the selected logs.
func (s *Server) hasLogs(ctx context.Context, selectors []swarm.LogSelector, revision swarm.Revision) bool {
	found := errors.New("found a line")
	search := logsearch.Search{Query: swarm.LogQuery{Stacks: selectors, Revision: revision, Tail: 1}, Nodes: s.View().Nodes()}
	_, err := search.Run(ctx, s.Streams, func(swarm.LogLine) error { return found })
	return errors.Is(err, found)
}
