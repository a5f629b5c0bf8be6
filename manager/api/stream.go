package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// lineTimeout is how long a client may take to read a line of a stream.
const lineTimeout = 30 * time.Second

type (
	eventQuery struct {
		Stack  string    `query:"stack" maxLength:"255"`
		Since  uint64    `query:"since" doc:"Raft index; defaults to the most recent events"`
		Limit  int       `query:"limit" minimum:"0" maximum:"2000" default:"100" doc:"number of matching past events; 0 for all"`
		From   time.Time `query:"from" doc:"omit the events before this time"`
		Follow bool      `query:"follow" doc:"keep streaming new events"`
	}
	waitQuery struct {
		Stack    string   `query:"stack" maxLength:"255" doc:"defaults to all stacks"`
		Stacks   []string `query:"stacks" maxItems:"10000" doc:"stacks to wait for, instead of the stack parameter; a stack that does not exist counts as removed"`
		Services []string `query:"services" maxItems:"1000" doc:"wait only for these services of the stack; applies only if the accepted parameter is set"`
		Source   string   `query:"source" maxLength:"255" doc:"consider only the stacks of this source"`
		Revision string   `query:"revision" maxLength:"255" doc:"commit ID or prefix; defaults to the latest commit"`
		Change   string   `query:"change" maxLength:"32" pattern:"^c-[0-9]+$" doc:"ID of the change whose outcome to report for its stacks"`
		After    uint64   `query:"after" doc:"ignore failures of rollouts with this ID or lower"`
		Accepted bool     `query:"accepted" doc:"wait for the accepted revision, regardless of newer commits"`
		Seconds  int      `query:"seconds" minimum:"1" maximum:"86400" default:"1800" doc:"timeout in seconds"`

		Variables    bool `query:"variables" doc:"wait for the stored variables, even if the newest commit is not deployed"`
		IgnoreBuilds bool `query:"ignoreBuilds" doc:"ignore running and failed builds; applies only if the accepted parameter is set"`
	}
)

func (s *Server) streamRoutes(to router) {
	addStream(to, "events", "/v1/events", "Stream events as JSON lines", Event{}, s.events)
	addStream(to, "wait", "/v1/wait", "Wait for a revision, streaming JSON lines; the last line has the outcome", WaitLine{}, s.wait)
	addStream(to, "logs", "/v1/logs", "Stream task logs as JSON lines", LogLine{}, s.logs)
	s.findRoutes(to)
	s.terminalRoute(to)
	s.buildRoutes(to)
	s.imageUpdateRoutes(to)
	s.imageRoutes(to)
	s.containerAccessRoutes(to)
	s.execRoute(to)
	s.runRoutes(to)
}

// emitter writes one line to the client.
type emitter func(line any) error

// addStream adds an operation that answers with lines of JSON. What prepare
// refuses is an ordinary error; a stream that breaks later ends with a Broken.
func addStream[I any](to router, id, path, summary string, line any, prepare func(context.Context, *I) (func(context.Context, emitter) error, error)) {
	op := reading(id, path, summary)
	schema := huma.SchemaFromType(to.OpenAPI().Components.Schemas, typeOf(line))
	op.Responses = map[string]*huma.Response{"200": {
		Description: "newline-delimited JSON",
		Content:     map[string]*huma.MediaType{"application/x-ndjson": {Schema: schema}},
	}}

	add(to, op, func(ctx context.Context, in *I) (*huma.StreamResponse, error) {
		run, err := prepare(ctx, in)
		if err != nil {
			return nil, err
		}
		return &huma.StreamResponse{Body: func(stream huma.Context) {
			stream.SetHeader("Content-Type", "application/x-ndjson")
			emit := lines(stream)
			if err := run(stream.Context(), emit); err != nil && stream.Context().Err() == nil {
				_ = emit(Broken{Error: failure.Of(err, http.StatusInternalServerError)}) // the client is gone if this fails
			}
		}}, nil
	})
}

// lines returns an emitter that sends each line at once and gives up on a
// client that does not read.
func lines(stream huma.Context) emitter {
	w := stream.BodyWriter()
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	writer, _ := w.(http.ResponseWriter)
	control := http.NewResponseController(writer)
	_ = control.Flush() // headers first: the client knows that the request was accepted

	return func(line any) error {
		_ = control.SetWriteDeadline(time.Now().Add(lineTimeout)) // not every transport has one
		if err := encoder.Encode(line); err != nil {
			return fmt.Errorf("send line: %w", err)
		}
		return control.Flush()
	}
}
