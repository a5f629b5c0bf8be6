package api

import (
	"context"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/swarm"
)

// contentFetchTimeout is how long the web UI's stream waits for a stack's definition to be fetched
// from another manager. After the timeout, the rest of the state is sent and the fetch is retried
// soon. The timeout must be well below 10 s, because the UI then marks its data as stale.
const contentFetchTimeout = 3 * time.Second

// liveRoute registers the server-sent event stream that feeds the web UI.
func (s *Server) liveRoute(to router) {
	op := reading("live", "/v1/live", "Stream the web UI's state and its updates as server-sent events")
	viewer := to.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[page.Viewer](), true, "")
	op.Responses = map[string]*huma.Response{"200": {
		Description: `events; the schema is that of the first one, "hello"`,
		Content:     map[string]*huma.MediaType{"text/event-stream": {Schema: viewer}},
	}}
	to.OpenAPI().AddOperation(&op)
	pages := &page.Live{}
	s.mux.HandleFunc("GET "+op.Path, func(w http.ResponseWriter, r *http.Request) {
		changes, caller := s.Changes(), access.CallerOf(r.Context())
		defer changes.Close()
		pages.Serve(w, r, page.View{
			Viewer: page.Viewer{Name: caller.Name, Role: string(caller.Role), Source: string(caller.Source), Environment: caller.Source.ScopedEnvironment()},
			Read: func() page.Contents {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), contentFetchTimeout) // the result is shared with other viewers
				defer cancel()
				return s.dashboardContents(ctx)
			},
			Changes: changes.Next,
			Answers: func() bool { return s.leader() == s.Node },
			Once:    forward.Leaderless(r.Context()) != nil,
		})
	})
}

func (s *Server) dashboardContents(ctx context.Context) page.Contents {
	snap, caller := s.snapshot(ctx), access.CallerOf(ctx)
	out := page.Contents{Status: statusOf(ctx, snap)}
	if caller.Source == "" {
		out.Nodes = snap.NodesOf(s.leader())
	}
	var live []swarm.Task
	for _, record := range snap.Stacks {
		for _, task := range snap.Tasks[record.Name] {
			if task.Status.State.Live() {
				live = append(live, task)
			}
		}
	}
	out.Tasks = snap.TasksOf(live)
	return out
}
