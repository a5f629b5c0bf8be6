package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/internal/usagequery"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	stackUsageQuery struct {
		Stack  string    `path:"stack" maxLength:"255"`
		Since  time.Time `query:"since" doc:"start of a range within the last 30 days; without it, the last 30 minutes are returned"`
		Until  time.Time `query:"until" doc:"end of that range, now by default"`
		Change string    `query:"change" maxLength:"32" doc:"instead of a range: compare the time before and after a change, such as c-42"`
	}
	nodeUsageQuery struct {
		Node  string    `query:"node" maxLength:"255" doc:"node ID or hostname; empty selects one point of every node"`
		Since time.Time `query:"since" doc:"start of a range within the last 30 days; without it, the newest samples are returned"`
		Until time.Time `query:"until" doc:"end of that range, now by default"`
	}
)

// usageWindows validates a time range and divides it into steps. It returns nil if there is no range.
func usageWindows(since, until, now time.Time) ([]usage.Window, error) {
	switch {
	case since.IsZero() && until.IsZero():
		return nil, nil
	case since.IsZero():
		return nil, Invalid("the time range has no start", "pass since together with until")
	case !until.IsZero() && !until.After(since):
		return nil, Invalid("the time range does not end after it starts", "pass an until that is later than since")
	case since.After(now.Add(time.Minute)): // the client's clock may be a little ahead
		return nil, Invalid("the time range starts in the future", "pass an earlier since")
	case !until.IsZero() && now.Sub(until) > usage.Retention:
		return nil, Invalid("the time range is too old: nodes keep 30 days of usage", "pass a later range")
	}
	return usagequery.Steps(since, until, now), nil
}

func (s *Server) stackUsage(ctx context.Context, in *stackUsageQuery) (*body[chart.StackUsage], error) {
	name, now := swarm.StackName(in.Stack), time.Now().UTC()
	windows, err := usageWindows(in.Since, in.Until, now)
	if err != nil {
		return nil, err
	}
	snap := s.snapshot(ctx, name)
	nodes := usagequery.Cluster{Streams: s.streams(), Nodes: snap.Nodes}
	record, exists := snap.Record(name)
	switch {
	case in.Change != "" && windows != nil:
		return nil, Invalid("a comparison has its own time range", "pass either change or since")
	case !exists && windows != nil:
		if out := nodes.Chart(ctx, snap.removedStack(access.CallerOf(ctx), name), windows); len(out.Range.Totals) > 0 {
			return answer(out)
		}
		fallthrough
	case !exists:
		return nil, snap.noStack(name)
	case in.Change != "":
		return s.compareUsage(ctx, snap, record, in.Change)
	case windows == nil:
		return answer(s.recentStackUsage(ctx, snap, record))
	}
	stack, err := s.usageStack(ctx, snap, record, windows[0].Since)
	if err != nil {
		return nil, err
	}
	return answer(nodes.Chart(ctx, stack, windows))
}

// usageStack describes a stack with the history that comparisons from since on need.
func (s *Server) usageStack(ctx context.Context, snap lookup, record swarm.StackRecord, since time.Time) (stack usagequery.Stack, err error) {
	content, _ := snap.ContentOf(status.Target(record))
	stack, since = usagequery.StackOf(record, content), since.Add(-usagequery.ComparedTime)
	stack.History, stack.Names, err = s.historyOf(s.View()).Timeline(ctx, snap.Snapshot, record, since)
	return stack, err
}

// removedStack selects the usage of a stack that no longer exists, as far as the caller could read its logs.
func (s lookup) removedStack(caller access.Caller, name swarm.StackName) usagequery.Stack {
	stack := usagequery.Stack{Selector: swarm.LogSelector{Stack: name, AnySource: caller.Source == ""}}
	for _, source := range s.Sources {
		stack.Selector.Sources = append(stack.Selector.Sources, source.ID)
	}
	if stack.Selector.AnySource {
		stack.Names = []usage.StackName{{Name: name}}
	}
	return stack
}

func (s *Server) compareUsage(ctx context.Context, snap lookup, record swarm.StackRecord, name string) (*body[chart.StackUsage], error) {
	id, _ := changelog.ParseID(name)
	unknown := NotFound(fmt.Sprintf("change %q of stack %s not found", name, record.Name),
		fmt.Sprintf("run `gitswarm stack history %s` to list its changes", record.Name))
	change, err := s.historyOf(s.View()).Change(ctx, id)
	if err != nil {
		return nil, err
	}
	if change == nil || history.PartOf(change, record) == nil {
		return nil, unknown
	}
	stack, err := s.usageStack(ctx, snap, record, change.Began)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(stack.History, func(e control.HistoryEntry) bool { return e.Change == id.String() })
	if i < 0 {
		return nil, unknown
	}
	comparison := usagequery.Cluster{Streams: s.streams(), Nodes: snap.Nodes}.Compare(ctx, stack, stack.History[i], time.Now().UTC())
	return answer(chart.StackUsage{Services: map[string][]usage.ServicePoint{}, Missing: len(comparison.Unavailable), Comparison: comparison})
}

func (s *Server) recentStackUsage(ctx context.Context, snap lookup, record swarm.StackRecord) chart.StackUsage {
	// Any node's reverse proxy may have served the stack, wherever its tasks run.
	query := usage.Query{Stack: string(record.Name), Samples: usage.MaxSamples}
	now, histories := time.Now().UTC(), s.streams().UsageHistories(ctx, snap.Nodes, query)
	out := chart.StackUsage{Services: map[string][]usage.ServicePoint{}}
	for _, history := range histories {
		if len(history.Samples) == 0 {
			out.Missing++
		}
	}
	for _, service := range snap.StackOf(record).Services {
		out.Services[swarm.ServiceID(service.ID).Name()] = usage.ServiceSeries(service.ID, histories, now)
	}
	return out
}

func (s *Server) nodeUsage(ctx context.Context, in *nodeUsageQuery) (*body[chart.NodeUsage], error) {
	caller, now := access.CallerOf(ctx), time.Now().UTC()
	windows, err := usageWindows(in.Since, in.Until, now)
	if err != nil {
		return nil, err
	}
	if caller.Source != "" && windows == nil {
		return nil, Fail(http.StatusForbidden, "the usage of whole nodes is not part of "+caller.Restriction(),
			"pass since to get the usage of its services")
	}
	cluster, recent := usagequery.Cluster{Streams: s.streams(), Nodes: s.View().Nodes()}, usage.Query{Samples: 1}
	if in.Node != "" {
		node, err := s.node(in.Node)
		if err != nil {
			return nil, err
		}
		cluster.Nodes, recent.Samples = []swarm.Node{node}, usage.MaxSamples
	}
	out := chart.NodeUsage{Nodes: map[string][]usage.NodePoint{}}
	switch {
	case windows == nil:
		for i, history := range s.streams().UsageHistories(ctx, cluster.Nodes, recent) {
			out.Nodes[string(cluster.Nodes[i].ID)] = usage.NodeSeries(history, now)
		}
	case in.Node != "":
		out = cluster.NodeCharts(ctx, s.usageDirectory(ctx), windows)
	default:
		out = cluster.Overview(ctx, s.usageDirectory(ctx), windows)
	}
	if caller.Source != "" {
		clear(out.Nodes)
	}
	return answer(out)
}

func (s *Server) usageDirectory(ctx context.Context) usagequery.Directory {
	snap := s.snapshot(ctx)
	names := usagequery.Directory{Stacks: map[string]usagequery.Stack{}, Sees: access.CallerOf(ctx).Sees}
	for _, record := range snap.Stacks {
		var content *swarm.Stack
		if len(record.ServiceRenames) > 0 {
			content, _ = snap.ContentOf(status.Target(record))
		}
		names.Stacks[record.LogOwner().Key] = usagequery.StackOf(record, content)
	}
	return names
}

// peaksTimeout is how long all queries for memory peaks may delay a status.
const peaksTimeout = time.Second

// memoryPeaks returns a function for Snapshot.MemoryPeaks, which is called only for stacks that ran out of memory.
func (s *Server) memoryPeaks(ctx context.Context, nodes []swarm.Node) func(swarm.StackRecord, *swarm.Stack) map[string]int64 {
	now, known := time.Now(), map[swarm.StackName]map[string]int64{}
	return func(record swarm.StackRecord, content *swarm.Stack) map[string]int64 {
		if peaks, asked := known[record.Name]; asked {
			return peaks
		}
		ctx, cancel := context.WithDeadline(ctx, now.Add(peaksTimeout))
		defer cancel()
		cluster, peaks := usagequery.Cluster{Streams: s.streams(), Nodes: nodes}, map[string]int64{}
		for service, peak := range cluster.MemoryPeaks(ctx, usagequery.StackOf(record, content), now) {
			peaks[service] = peak.Bytes
		}
		known[record.Name] = peaks
		return peaks
	}
}
