package api

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/logsearch"
	"github.com/gitswarm/gitswarm/swarm"
)

// accessLog streams the HTTP access log of the reverse proxies on all nodes.
func (s *Server) accessLog(ctx context.Context, query logQuery, filter func(emitter, LogLine) error) (func(context.Context, emitter) error, error) {
	var targets []string
	for _, target := range query.targets() {
		found, err := s.accessLogTargets(ctx, target)
		if err != nil {
			return nil, err
		}
		targets = append(targets, found...)
	}
	if len(targets) == 0 {
		return func(context.Context, emitter) error { return nil }, nil
	}
	search := logsearch.Search{Query: swarm.LogQuery{Access: targets, Since: query.Since, Tail: query.Tail}, Nodes: s.View().Nodes()}
	return func(ctx context.Context, emit emitter) error {
		return s.streamLogs(ctx, query, search, emit, logsearch.Output{
			Line:     func(line swarm.LogLine) error { return filter(emit, formatAccessLog(line)) },
			CaughtUp: func() error { return nil },
		})
	}, nil
}

// accessLogTargets expands a log target into a list of stacks and services. The list includes only
// those whose access log the caller may read.
func (s *Server) accessLogTargets(ctx context.Context, target string) (targets []string, err error) {
	sel, err := parseTarget(target)
	switch {
	case err != nil:
		return nil, err
	case sel.slot != 0:
		return nil, Invalid(fmt.Sprintf("%q is a replica, but the access log is kept per service", target), "use STACK or STACK/SERVICE")
	case sel.service != "":
		_, err = s.stack(ctx, string(sel.stack), sel.service)
	case sel.stack != "":
		_, err = s.stack(ctx, string(sel.stack))
	case access.CallerOf(ctx).Source != "":
		for _, record := range s.snapshot(ctx).Stacks {
			targets = append(targets, string(record.Name))
		}
		return targets, nil
	}
	return []string{target}, err
}

// formatAccessLog converts an access log entry to a LogLine with both human-readable text and
// structured fields.
func formatAccessLog(line swarm.LogLine) LogLine {
	out := LogLine{At: line.At, Node: string(line.Node), Stderr: line.Stderr, Text: strings.ToValidUTF8(string(line.Text), "\uFFFD")}
	r := new(swarm.Exchange)
	if line.Stderr || json.Unmarshal(line.Text, r) != nil { // not a request but a notice about missing entries
		return out
	}
	took := time.Duration(r.Seconds * float64(time.Second)).Round(100 * time.Microsecond)
	out.Text = fmt.Sprintf("%s %s %s %d %s %s", r.Client, r.Method, r.URL, r.Status, bytesize.Text(r.Sent), took)
	if r.Agent != "" {
		out.Text += " " + r.Agent
	}
	out.Task, out.Request = string(r.Task), r
	return out
}
