package api

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/logsearch"
	"github.com/gitswarm/gitswarm/manager/internal/usagequery"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// accessLog streams the HTTP access log of the reverse proxies on all nodes.
func (s *Server) accessLog(ctx context.Context, query logQuery, filter func(emitter, LogLine) error) (func(context.Context, emitter) error, error) {
	var targets []string
	var logs []usagequery.AccessLog
	everything := false
	for _, target := range query.targets() {
		if target == "" && access.CallerOf(ctx).Source == "" {
			targets, everything = append(targets, ""), true
			continue
		}
		found, err := s.accessLogsOf(ctx, target, query.Since)
		if err != nil {
			return nil, err
		}
		logs = append(logs, found...)
	}
	for _, log := range logs {
		targets = append(targets, log.Targets()...)
	}
	if len(targets) == 0 {
		return func(context.Context, emitter) error { return nil }, nil
	}
	selected := func(r *swarm.Exchange) bool {
		return r == nil || everything ||
			slices.ContainsFunc(logs, func(log usagequery.AccessLog) bool { return log.Contains(r.Service, r.At) })
	}
	search := logsearch.Search{Query: swarm.LogQuery{Access: targets, Since: query.Since, Tail: query.Tail}, Nodes: s.View().Nodes()}
	return func(ctx context.Context, emit emitter) error {
		return s.streamLogs(ctx, query, search, emit, logsearch.Output{
			Line: func(line swarm.LogLine) error {
				if out := formatAccessLog(line); selected(out.Request) {
					return filter(emit, out)
				}
				return nil
			},
			CaughtUp: func() error { return nil },
		})
	}, nil
}

// accessLogsOf returns the access logs that a target selects and that the caller may read.
func (s *Server) accessLogsOf(ctx context.Context, target string, since time.Time) (logs []usagequery.AccessLog, err error) {
	sel, err := parseTarget(target)
	switch {
	case err != nil:
	case sel.slot != 0:
		err = Invalid(fmt.Sprintf("%q is a replica, but the access log is kept per service", target), "use STACK or STACK/SERVICE")
	case sel.service != "":
		_, err = s.stack(ctx, string(sel.stack), sel.service)
	case sel.stack != "":
		_, err = s.stack(ctx, string(sel.stack))
	}
	if err != nil {
		return nil, err
	}
	snap, _ := s.snapshotOf(ctx, target) // the target is valid
	for _, record := range snap.Stacks {
		if sel.stack != "" && sel.stack != record.Name {
			continue
		}
		content, _ := snap.ContentOf(status.Target(record))
		stack := usagequery.StackOf(record, content)
		stack.Names = []usage.StackName{{Name: record.Name}}
		if len(record.FormerNames) > 0 { // only then is it worth reading the history
			if stack, err = s.usageStack(ctx, snap, record, since); err != nil {
				return nil, err
			}
		}
		logs = append(logs, usagequery.AccessLog{Stack: stack, Service: sel.service})
	}
	return logs, nil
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
