package api

import (
	"context"
	"math"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) events(ctx context.Context, in *eventQuery) (func(context.Context, emitter) error, error) {
	caller := access.CallerOf(ctx)
	query := history.EventQuery{After: in.Since, Since: in.From, Limit: in.Limit}
	return func(ctx context.Context, emit emitter) error {
		changes := s.Changes()
		defer changes.Close()
		for {
			changed := changes.Next()
			view := s.View()
			names := status.HostNames(view.Nodes())
			recent := view.Events(query.After, math.MaxInt32)
			query.Stacks = eventStacks(view, caller, in.Stack)
			err := s.historyOf(view).Events(ctx, recent, query, func(event swarm.Event) error {
				return emit(s.withEnvironment(eventOf(event, names), event.Source))
			})
			if err != nil || !in.Follow {
				return err
			}
			if query.Limit = 0; len(recent) > 0 {
				query.After = recent[len(recent)-1].Index
			}
			if waitForChange(ctx, changed, 0) != nil {
				return nil
			}
		}
	}, nil
}

// eventStacks returns the stacks whose events the caller asks for and may see, or nil for all events.
// A former name counts only until the rename, because another stack may have taken it since.
func eventStacks(view View, caller access.Caller, named string) map[string]uint64 {
	stacks := make(map[string]uint64)
	include := func(record swarm.StackRecord) {
		stacks[string(record.Name)] = math.MaxUint64
		for name, until := range record.FormerNames {
			stacks[string(name)] = max(stacks[string(name)], until)
		}
	}
	switch {
	case caller.Source == "" && named == "":
		return nil
	case caller.Source == "":
		record, _ := view.Stack(swarm.StackName(named))
		record.Name = swarm.StackName(named) // it may have been removed
		include(record)
		return stacks
	}
	for _, record := range view.Stacks() {
		if (named == "" || named == string(record.Name)) && caller.Sees(record.Of()) {
			include(record)
		}
	}
	return stacks
}

func eventOf(event swarm.Event, names *strings.Replacer) Event {
	return Event{
		Index: event.Index, At: event.At, Kind: event.Kind, Stack: string(event.Stack), Service: event.Service,
		Slot: event.Slot, Task: string(event.Task), Node: string(event.Node), Revision: string(event.Revision), Text: names.Replace(event.Text),
		By: event.By,
	}
}
