// Package logsearch reads and follows logs on the nodes that may have them, merges them by time, and
// reports what is missing from the result. It also tracks the names under which a service has logged. It
// does not decide which logs a caller may read.
package logsearch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// Streams reads logs from the node that a query names.
type Streams interface {
	Logs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error
}

// Search is a query and the nodes to ask.
type Search struct {
	Query swarm.LogQuery // without Node and Tasks
	Tasks []swarm.Task   // the selected tasks that still exist
	Nodes []swarm.Node   // those that may have logs of Query.Stacks or Query.Access
}

// Notice reports that lines may be missing from a result.
type Notice struct {
	Code string // a swarm.LogGapReason, or one of the constants below
	Node swarm.NodeID
	Task swarm.TaskID // one of the selected tasks on that node, if there is any
	Text string
}

// The codes of notices about a whole node.
const (
	Unreachable = control.LogUnreachable
	Outdated    = "outdated"
)

// Run calls emit for each line in the order of their times, and returns what may be missing, sorted by
// node. Nodes of earlier releases ignore Until and Grep, so the caller must apply those too, and then a
// Tail. Run returns an error only if emit or ctx does.
func (s Search) Run(ctx context.Context, streams Streams, emit func(swarm.LogLine) error) (notices []Notice, err error) {
	parts := s.parts()
	if err := merge(ctx, parts, streams, emit); err != nil {
		return nil, err
	}
	for _, p := range parts {
		notices = append(notices, p.notices()...)
	}
	return notices, nil
}

// ReachedNoTask reports whether the notices of a search say that none of the nodes with selected tasks could
// be read. Nodes that have left the cluster do not count, because no later search can do better.
func (s Search) ReachedNoTask(notices []Notice) bool {
	missing := false
	for _, p := range s.parts() {
		if len(p.query.Tasks) == 0 || p.removed {
			continue
		}
		if missing = slices.ContainsFunc(notices, func(n Notice) bool { return n.Node == p.node.ID && n.Code == Unreachable }); !missing {
			break
		}
	}
	return missing
}

func merge(ctx context.Context, parts []*part, streams Streams, emit func(swarm.LogLine) error) error {
	var sources []wire.Lines
	for _, p := range parts {
		sources = append(sources, func(ctx context.Context, emit func(swarm.LogLine) error) error {
			p.read(ctx, streams, emit)
			return nil
		})
	}
	return wire.MergeLines(ctx, sources, false, func(line swarm.LogLine, _ error) error { return emit(line) })
}

// part is one node's share of a search.
type part struct {
	node  swarm.Node
	query swarm.LogQuery
	gaps  []swarm.LogGap // one for each service and reason
	err   error

	removed bool // the node has left the cluster, so no later search can do better
}

func (s Search) parts() (parts []*part) {
	nodes, tasks := make(map[swarm.NodeID]swarm.Node), make(map[swarm.NodeID][]swarm.TaskID)
	for _, task := range s.Tasks {
		nodes[task.Node], tasks[task.Node] = swarm.Node{ID: task.Node}, append(tasks[task.Node], task.ID)
	}
	for _, node := range s.Nodes {
		nodes[node.ID] = node
	}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		p := &part{node: nodes[id], query: s.Query}
		p.query.Node, p.query.Tasks = id, tasks[id]
		p.removed = !slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool { return n.ID == id })
		if p.outdated() && (p.query.Grep != "" || !p.query.Until.IsZero()) {
			p.query.Tail = -1 // its last lines are not the last ones that match
		}
		if len(p.query.Tasks)+len(p.query.Access) > 0 || !p.outdated() && len(p.query.Stacks) > 0 {
			parts = append(parts, p)
		}
	}
	return parts
}

// outdated reports whether the node has only the logs of existing containers, and cannot search them.
func (p *part) outdated() bool { return p.node.Description.Level < swarm.ConditionsLevel }

var errDown = errors.New("node is down")

func (p *part) read(ctx context.Context, streams Streams, emit func(swarm.LogLine) error) {
	if p.node.State == swarm.NodeDown || p.removed {
		p.err = errDown
		return
	}
	p.err = streams.Logs(ctx, p.query, func(line swarm.LogLine) error {
		if line.Gap == nil {
			line.Node = p.node.ID
			return emit(line)
		}
		p.addGap(*line.Gap)
		return nil
	})
}

func (p *part) addGap(gap swarm.LogGap) {
	i := slices.IndexFunc(p.gaps, func(g swarm.LogGap) bool { return g.Service == gap.Service && g.Reason == gap.Reason })
	if i < 0 {
		p.gaps = append(p.gaps, gap)
		return
	}
	if gap.From.Before(p.gaps[i].From) {
		p.gaps[i].From = gap.From
	}
	if gap.To.After(p.gaps[i].To) {
		p.gaps[i].To = gap.To
	}
}

var gapCauses = map[swarm.LogGapReason]string{
	swarm.LogExpired: "they were older than the retention period",
	swarm.LogEvicted: "the node ran out of space for logs",
	swarm.LogRotated: "they exceeded logging's max-size and max-file, or were written while the daemon was down or too busy",
	swarm.LogDamaged: "their file is damaged",
}

func (p *part) notices() (notices []Notice) {
	name := cmp.Or(p.node.Description.Hostname, string(p.node.ID))
	add := func(code, format string, args ...any) {
		notices = append(notices, Notice{code, p.node.ID, cmp.Or(p.query.Tasks...), fmt.Sprintf(format, args...)})
	}
	for _, gap := range p.gaps {
		add(string(gap.Reason), "lines of %s on %s between %s and %s are gone: %s", gap.Service, name,
			gap.From.UTC().Format(time.RFC3339), gap.To.UTC().Format(time.RFC3339), cmp.Or(gapCauses[gap.Reason], string(gap.Reason)))
	}
	switch {
	case p.err != nil && p.removed && p.node.Description.Hostname != "":
		add(Unreachable, "lines may be missing: %s has left the cluster", name)
	case p.err != nil && p.removed:
		add(Unreachable, "lines may be missing: the logs of %s were on a node that has left the cluster", p.query.Tasks[0])
	case p.err != nil && p.node.State == swarm.NodeDown:
		add(Unreachable, "lines may be missing: %s is down; its logs are unavailable until it returns", name)
	case p.err != nil:
		add(Unreachable, "lines may be missing: the logs on %s could not be read: %s", name, p.err)
	case p.outdated() && (p.query.Grep != "" || !p.query.Since.IsZero() || !p.query.Until.IsZero()):
		add(Outdated, "lines may be missing: %s runs an older version, which cannot search and keeps no logs of removed containers; "+
			"run `gitswarm cluster upgrade`", name)
	}
	return notices
}
