package api

import (
	"context"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) events(ctx context.Context, in *eventQuery) (func(context.Context, emitter) error, error) {
	query, caller := *in, access.CallerOf(ctx)
	return func(ctx context.Context, emit emitter) error {
		changes := s.Changes()
		defer changes.Close()
		for {
			changed := changes.Next()
			view := s.View()
			names := status.HostNames(view.Nodes())
			for _, event := range view.Events(query.Since, query.Limit) {
				query.Since = max(query.Since, event.Index)
				if query.Stack != "" && string(event.Stack) != query.Stack || !s.canSeeEvent(caller, event) {
					continue
				}
				if err := emit(s.withEnvironment(eventOf(event, names))); err != nil {
					return err
				}
			}
			if !query.Follow {
				return nil
			}
			query.Limit = maxEvents
			if waitForChange(ctx, changed, 0) != nil {
				return nil
			}
		}
	}, nil
}

// canSeeEvent reports whether the caller's token scope includes the event's stack.
func (s *Server) canSeeEvent(caller access.Caller, event swarm.Event) bool {
	if caller.Source == "" {
		return true
	}
	record, ok := s.View().Stack(event.Stack)
	return ok && caller.Sees(record.Of())
}

// maxEvents is the number of events that the cluster retains: 1,000 audit events and 1,000 others.
const maxEvents = 2000

func eventOf(event swarm.Event, names *strings.Replacer) Event {
	return Event{
		Index: event.Index, At: event.At, Kind: event.Kind, Stack: string(event.Stack), Service: event.Service,
		Slot: event.Slot, Task: string(event.Task), Node: string(event.Node), Revision: string(event.Revision), Text: names.Replace(event.Text),
		By: event.By,
	}
}
